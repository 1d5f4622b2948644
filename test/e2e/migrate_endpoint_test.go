//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
	"github.com/ha-install/ha-install/test/lab"
)

// labEndpoint is an endpoint of the lab's cluster.
type labEndpoint struct {
	mode, name, vip string
	port            int
}

const labName, labVIP = "api.lab.test", "198.51.100.10"

var (
	atLabVIP    = labEndpoint{mode: "dedicated", vip: labVIP, port: 6443}
	atOtherVIP  = labEndpoint{mode: "dedicated", vip: otherVIP, port: 6443}
	atOtherPort = labEndpoint{mode: "dedicated", vip: labVIP, port: 6444}
	atEachNode  = labEndpoint{mode: "local", port: 7443}
	atMasters   = labEndpoint{mode: "masters", vip: labVIP, port: 8443}
	atName      = labEndpoint{mode: "dedicated", name: labName, vip: labVIP, port: 6443}
	atMovedName = labEndpoint{mode: "dedicated", name: labName, vip: otherVIP, port: 6443}
)

func moving(from, to labEndpoint) func(*testing.T) {
	return func(t *testing.T) { moveEndpoint(t, from, to) }
}

func endpointSuite() []part {
	return []part{
		{"another VIP", moving(atLabVIP, atOtherVIP)},
		{"to local", moving(atOtherVIP, atEachNode)},
		{"back from local", moving(atEachNode, atLabVIP)},
		{"going back", endpointGoesBack},
		{"another port", moving(atLabVIP, atOtherPort)},
		{"a backup of the old endpoint", restoreUnderAnotherEndpoint},
	}
}

func endpointModesSuite() []part {
	return []part{
		{"to the masters", moving(atLabVIP, atMasters)},
		{"from the masters to local", moving(atMasters, atEachNode)},
		{"from local to the masters", moving(atEachNode, atMasters)},
		{"to a name", moving(atMasters, atName)},
		{"another VIP under that name", moving(atName, atMovedName)},
		{"under the database", endpointUnderTheDatabase},
	}
}

func (p labEndpoint) address() string {
	return net.JoinHostPort(cmp.Or(p.name, p.vip, "127.0.0.1"), strconv.Itoa(p.port))
}

func (p labEndpoint) edit(d document) {
	endpoint, balancer := map[string]any{"port": p.port}, map[string]any{"mode": p.mode}
	if p.vip != "" {
		endpoint["host"], balancer["vip"] = cmp.Or(p.name, p.vip), p.vip
	}
	d.spec()["endpoint"], d.spec()["loadBalancer"] = endpoint, balancer
}

// inventory lists the balancers' hosts in every mode.
func (p labEndpoint) inventory(t *testing.T) string { return writeInventory(t, nil, p.edit) }

// labRecord is the address of labName.
var labRecord atomic.Value

func pointName(t *testing.T, vip string) {
	t.Helper()
	labRecord.Store(vip)
	onEach(t, baseNodes, `hosts=$(grep -v `+labName+` /etc/hosts); printf '%s\n%s\n' "$hosts" '`+vip+" "+labName+`' >/etc/hosts`)
}

// need returns the inventory of a healthy cluster at p, which it makes unless the last part has left one.
func (p labEndpoint) need(t *testing.T) string {
	t.Helper()
	undisturbed.state = nil
	path := p.inventory(t)
	const settled = `grep -q "//$0$" /etc/kubernetes/admin.conf && ! test -e /var/lib/ha-install/owed/endpoint.json`
	_, err := theLab.Exec(t.Context(), "cp-1", "sh", "-c", settled, p.address())
	if err != nil {
		recreate(t, baseHosts...)
	}
	if p.name != "" {
		pointName(t, p.vip)
	}
	if err != nil {
		ha(t, "apply", path).want(t, 0)
	}
	awaitFaultless(t, path, 3*time.Minute)
	return path
}

// write starts both probes at p. Local balancers are reached from the worker. The function that it
// returns judges them by want, and closes their connections.
func (p labEndpoint) write(t *testing.T, path string, want func(probes, *testing.T, string)) (judge func(what string)) {
	t.Helper()
	dial := (&net.Dialer{}).DialContext
	if p.vip == "" {
		tunnel, err := theLab.Tunnel("w-1")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = tunnel.Close() })
		dial = tunnel.DialContext
	}
	var open sync.Map
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre, func(c *probe.Config) {
		if p.vip == "" {
			c.REST.Host = "https://" + p.address()
		}
		c.REST.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			record, _ := labRecord.Load().(string)
			conn, err := dial(ctx, network, strings.Replace(address, labName, record, 1))
			if err == nil && c.Kind == probe.LongLived {
				open.Store(conn, nil)
			}
			return conn, err
		}
	})
	return func(what string) {
		t.Helper()
		want(ps, t, what)
		for conn := range open.Range {
			_ = conn.(net.Conn).Close()
		}
	}
}

// readySince changes if a Node was not ready for any time.
func readySince(t *testing.T) string {
	return kubectl(t, "get", "nodes", "-o", `jsonpath={range .items[*]}{.metadata.name} {.status.conditions[?(@.type=="Ready")].status} {.status.conditions[?(@.type=="Ready")].lastTransitionTime}; {end}`)
}

func wantNothingToApply(t *testing.T, path, when string) {
	t.Helper()
	awaitFaultless(t, path, time.Minute)
	r := ha(t, "apply", "-o", "json", path)
	if n := r.changed(t); n != 0 {
		t.Errorf("%s, apply changed %d steps\n%s", when, n, r.tail())
	}
}

// cutOnce is unnoticed for a VIP that moves to another host, which no open connection survives.
func (ps probes) cutOnce(t *testing.T, what string) {
	t.Helper()
	for _, report := range ps.stop(t, what) {
		for _, f := range report.Failures {
			if apart := f.At.Sub(report.Failures[0].At).Abs(); apart > 2*time.Second {
				t.Errorf("%s: requests failed %s apart, want one cut at most", what, apart)
				break
			}
		}
	}
}

// moveEndpoint makes a whole change under clients, and kills both runs.
func moveEndpoint(t *testing.T, from, to labEndpoint) {
	old, path := from.need(t), to.inventory(t)
	ready, names := readySince(t), startLookups(t)
	sameAddress := from.address() == to.address()
	if to.name != "" && !sameAddress {
		pointName(t, to.vip)
	}
	if !sameAddress {
		ha(t, "plan", path).want(t, 3, "ha-install migrate endpoint")
	}
	ha(t, "migrate", "endpoint", "--plan", path).want(t, 2)

	atTheOld := probes.unnoticed
	if from.vip != "" && to.vip != "" && from.mode != to.mode {
		atTheOld = probes.cutOnce
	}
	lookups, writes := names.watch(t, "migrate endpoint"), from.write(t, old, atTheOld)
	killedThenFinished(t, []killPoint{{phase: "names", host: "cp-2"}, {phase: "kubeconfigs", host: "w-1", inside: true, after: 300 * time.Millisecond}},
		"migrate", "endpoint", "-o", "json", path)
	wantNothingToApply(t, path, "between the runs")
	wantSaid(t, ha(t, "status", path), "the endpoint has moved")
	ha(t, "apply", old).want(t, 3, "the endpoint is being changed")
	if sameAddress {
		ha(t, "migrate", "endpoint", "--finish", path).want(t, 3, "still resolves to the old VIP")
		pointName(t, to.vip)
	} else {
		ha(t, "migrate", "endpoint", "--finish", path).want(t, 3, "connected now: ")
		writes("migrate endpoint, at the old " + from.address())
		writes = to.write(t, path, probes.unnoticed)
	}
	killedThenFinished(t, []killPoint{{phase: "names", host: "cp-1"}}, "migrate", "endpoint", "--finish", "-o", "json", path)
	writes("migrate endpoint --finish, at the new " + to.address())
	lookups()
	names.stop(t)

	if now := readySince(t); now != ready || strings.Contains(now, "False") {
		t.Errorf("a Node was not ready:\nbefore %s\nafter  %s", ready, now)
	}
	wantNothingToApply(t, path, "after --finish")
	wantGone(t, from, to)
	ha(t, "upgrade", "--plan", path).want(t, 0)
}

// wantGone looks for what only the old endpoint had in the hosts' files, addresses and listeners, in
// the certificates, and in the cluster's objects.
func wantGone(t *testing.T, from, to labEndpoint) {
	t.Helper()
	var traces []string
	if from.address() != to.address() && from.port != 6443 { // the API servers have that port too
		traces = append(traces, from.address())
	}
	if from.vip != "" && from.vip != to.vip {
		traces = append(traces, from.vip)
	}
	const script = `ip -oneline address; cat /etc/kubernetes/*.conf /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf /var/lib/ha-install/owed/* 2>/dev/null | grep -v data:; exit 0`
	seen := onEach(t, baseHosts, script)
	seen["the API"] = kubectl(t, "get", "configmaps,daemonsets,pods", "--all-namespaces", "-o", "yaml")
	for _, master := range masters {
		seen[master] += certified(leaves(t, master)["pki/apiserver.crt"])
	}
	for where, text := range seen {
		for _, trace := range traces {
			if strings.Contains(text, trace) {
				t.Errorf("%s still has %s", where, trace)
			}
		}
	}
	for host, listening := range onEach(t, baseHosts, "ss --no-header --listening --tcp --numeric --processes | grep haproxy; exit 0") {
		wanted := to.mode == "dedicated" && !slices.Contains(baseNodes, host) || to.mode == "masters" && slices.Contains(masters, host) || to.mode == "local" && slices.Contains(baseNodes, host)
		has := func(port int) bool { return strings.Contains(listening, fmt.Sprintf(":%d ", port)) }
		if has(to.port) != wanted || from.port != to.port && has(from.port) {
			t.Errorf("HAProxy on %s listens at:\n%s", host, listening)
		}
	}
}

// endpointGoesBack moves to local balancers, replaces a master meanwhile, and returns to the VIP.
func endpointGoesBack(t *testing.T) {
	old, path := atLabVIP.need(t), atEachNode.inventory(t)
	writes := atLabVIP.write(t, old, probes.unnoticed)
	ha(t, "migrate", "endpoint", path).want(t, 0)
	ha(t, "remove", "--force", "--confirm", "cp-3", "--backup-directory", t.TempDir(), path, "cp-3").want(t, 0)
	ha(t, "apply", path).want(t, 0)
	wantBackends(t, masters) // the old endpoint has the new master
	if names := certified(leaves(t, "cp-3")["pki/apiserver.crt"]); !strings.Contains(names, labVIP) {
		t.Errorf("the master that joined between the runs is for %s, want also %s", names, labVIP)
	}
	ha(t, "migrate", "endpoint", old).want(t, 0)
	ha(t, "migrate", "endpoint", "--finish", old).want(t, 0)
	writes("to local balancers and back, at the VIP")
	wantNothingToApply(t, old, "after going back")
	wantGone(t, atEachNode, atLabVIP)
}

// restoreUnderAnotherEndpoint restores a backup whose endpoint is gone.
func restoreUnderAnotherEndpoint(t *testing.T) {
	old, path, store := atOtherPort.need(t), atLabVIP.inventory(t), t.TempDir()
	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, old))
	ha(t, "migrate", "endpoint", path).want(t, 0)
	ha(t, "migrate", "endpoint", "--finish", path).want(t, 0)
	r := ha(t, "restore", "--confirm", clusterName, "--backup-directory", store, "--from", made.Path, path)
	wantPrinted(t, r, 0, "the backup has the former endpoint")
	t.Logf("restore of a backup of the old endpoint: %s", r.took.Round(time.Second))
	kubectl(t, "-n", "kube-system", "rollout", "status", "daemonset", "kube-proxy", "--timeout=55s")
	kubectl(t, "-n", "kube-system", "rollout", "status", "daemonset", "kube-router-firewall", "--timeout=55s")
	awaitFaultless(t, path, time.Minute)
	// The backup's proof of the data path is for the pod network at the old endpoint.
	r = ha(t, "apply", "-o", "json", path)
	if wantDataPathProven(t, r); r.changed(t) != 1 {
		t.Errorf("after the restore, apply did more than prove the data path\n%s", r.tail())
	}
	wantGone(t, atOtherPort, atLabVIP)
}

// endpointUnderTheDatabase moves to local balancers under the database's client.
func endpointUnderTheDatabase(t *testing.T) {
	undisturbed.state = nil
	all := prepareTenants(t)
	l := all.install(t, lab.DefaultVersion)
	ready := readySince(t)
	all.edit = atEachNode.edit
	path := all.inventory(t, lab.DefaultVersion)
	l.survives(t, "migrate endpoint", "migrate", "endpoint", path)
	l.use(t, kubeconfigOf(t, path))
	// Its earlier client keeps an idle connection.
	l.survives(t, "migrate endpoint --finish", "migrate", "endpoint", "--finish", "--ignore-old-clients", path)
	if now := readySince(t); now != ready {
		t.Errorf("a Node was not ready:\nbefore %s\nafter  %s", ready, now)
	}
	wantBothInstances(t, "at the end")
	wantNothingToApply(t, path, "after --finish")
}
