//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
	"github.com/ha-install/ha-install/test/lab"
)

func addressNow(t *testing.T, name string) string {
	t.Helper()
	h, err := theLab.Host(name)
	if err != nil {
		t.Fatal(err)
	}
	return theLab.Reach(t.Context(), h)
}

// rack is a cluster whose hosts get other addresses.
type rack struct {
	hosts      []string
	addresses  map[string]string // of those that have moved
	vip        string            // "" for local balancers
	knownHosts string            // a copy of the lab's, which the program adds to
	inventory  func() string
	installed  time.Duration // how long that took
}

// newRack leaves bare hosts at their usual addresses when the test ends.
func newRack(t *testing.T, hosts []string) *rack {
	r := &rack{hosts: hosts, addresses: map[string]string{}, vip: theLab.VIP, knownHosts: filepath.Join(t.TempDir(), "known_hosts")}
	if _, err := lab.Run(t.Context(), "cp", theLab.KnownHosts(), r.knownHosts); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() { // the next part recreates the hosts; until then they have their logs
			return
		}
		recreate(t, hosts...)
		if err := theLab.LeaveOtherNetwork(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return r
}

func (r *rack) edit(d document) {
	d.ssh()["knownHosts"] = []string{r.knownHosts}
	for _, h := range d.spec()["hosts"].([]any) {
		if h := h.(map[string]any); r.addresses[h["name"].(string)] != "" {
			h["address"] = r.addresses[h["name"].(string)]
		}
	}
	if d.spec()["endpoint"] = map[string]any{"host": r.vip, "port": 6443}; r.vip == "" {
		delete(d.spec(), "endpoint")
		d.spec()["loadBalancer"] = map[string]any{"mode": "local"}
	}
}

func (r *rack) renumber(t *testing.T, host, address string) {
	t.Helper()
	r.addresses[host] = address
	if err := theLab.Renumber(t.Context(), host, address); err != nil {
		t.Fatal(err)
	}
}

func (r *rack) migrate(t *testing.T, more ...string) []string {
	return append([]string{"migrate", "addresses", "--confirm", clusterName, "--backup-directory", t.TempDir(), r.inventory()}, more...)
}

// install measures a cluster without addons, and then adds the database.
func (r *rack) install(t *testing.T, all tenants, edits ...func(document)) *ledger {
	t.Helper()
	all.hosts, all.edit = r.hosts, func(d document) {
		for _, edit := range append(edits, r.edit) {
			edit(d)
		}
	}
	r.inventory = func() string { return all.inventory(t, lab.DefaultVersion) }
	done := ha(t, "apply", all.inventory(t, lab.DefaultVersion, "storage", "operator", "database"))
	done.want(t, 0)
	r.installed = done.took
	ha(t, "apply", r.inventory()).want(t, 0)
	return startLedger(t, kubeconfigOf(t, r.inventory()))
}

func nodeUIDs(t *testing.T) string {
	t.Helper()
	return kubectl(t, "get", "nodes", "-o", "jsonpath={.items[*].metadata.uid}")
}

func renumberedWithTenants(t *testing.T) {
	all := prepareTenants(t)
	r := newRack(t, all.hosts)
	recreate(t, all.hosts...)
	l := r.install(t, all)
	if t.Run("one master", func(t *testing.T) { r.oneMaster(t); l.check(t, "one master is renumbered") }) {
		t.Run("all hosts", func(t *testing.T) { r.relocate(t, l, killPoint{phase: "addresses", host: "cp-2"}) })
	}
}

func renumberedWithLocalBalancers(t *testing.T) {
	all := prepareTenants(t)
	r := newRack(t, slices.Concat(masters, tenantWorkers))
	r.vip = ""
	recreate(t, all.hosts...)
	r.relocate(t, r.install(t, all), killPoint{phase: "exchange", host: "cp-1"})
}

func renumberedWithCilium(t *testing.T) {
	all := prepareTenants(t)
	r := newRack(t, all.hosts)
	recreate(t, all.hosts...)
	isolate(t, slices.Concat(masters, tenantWorkers)...)
	r.relocate(t, r.install(t, all, labCilium{port: 8472}.edit), killPoint{phase: "read-data", host: "cp-1"})
}

// oneMaster moves cp-2 while it is out of service, and then cp-3 while it has both addresses.
func (r *rack) oneMaster(t *testing.T) {
	identities := func() (all string) {
		for _, m := range listedMembers(t) {
			all += m.id + " "
		}
		return all + nodeUIDs(t)
	}
	before, ps := identities(), startProbes(t, kubeconfigOf(t, r.inventory()), asTheyAre)
	ha(t, "maintenance", "begin", r.inventory(), "cp-2").want(t, 0)
	r.renumber(t, "cp-2", "198.51.100.42")
	powerCycle(t, "cp-2")
	r.refusesACopy(t)
	shown(t, 2, "migrate", "addresses", "--plan", r.inventory())
	killedThenRun(t, killPoint{phase: "update-member", host: "cp-2"}, r.migrate(t)...)
	ha(t, "maintenance", "end", r.inventory(), "cp-2").want(t, 0)

	r.renumber(t, "cp-3", "198.51.100.43")
	shell(t, "cp-3", "ip address add 198.51.100.43/24 dev eth0")
	killedThenRun(t, killPoint{phase: "hold", host: "cp-3"}, r.migrate(t)...)
	ps.unnoticed(t, "masters are renumbered")
	if now := identities(); now != before {
		t.Errorf("the members and Nodes were %s, and are %s", before, now)
	}
	awaitVerdict(t, r.inventory(), time.Minute, "PASS", passes)
}

// refusesACopy plays the original of cp-2 on this machine: a server with its key, at its old address.
func (r *rack) refusesACopy(t *testing.T) {
	const old = "198.51.100.22"
	pem := []byte(shell(t, "cp-2", "cat /etc/kubernetes/pki/etcd/server.crt /etc/kubernetes/pki/etcd/server.key"))
	pair, err := tls.X509KeyPair(pem, pem)
	if err != nil {
		t.Fatal(err)
	}
	address := func(verb string) {
		if _, err := lab.Run(context.Background(), "ip", "address", verb, old+"/32", "dev", theLab.Bridge); err != nil {
			t.Fatal(err)
		}
	}
	address("add")
	defer address("delete")
	listener, err := net.Listen("tcp", old+":2379")
	if err != nil {
		t.Fatal(err)
	}
	original := &httptest.Server{Listener: listener, EnableHTTP2: true, Config: &http.Server{ReadHeaderTimeout: time.Minute}, TLS: &tls.Config{Certificates: []tls.Certificate{pair}}}
	original.StartTLS()
	defer original.Close()
	ha(t, r.migrate(t)...).want(t, 3, "is a copy: cp-2 still runs at "+old)
}

// relocate cuts the power of all hosts under load, and starts them in another subnet.
func (r *rack) relocate(t *testing.T, l *ledger, at killPoint) {
	old, uids := r.inventory(), nodeUIDs(t)
	var target atomic.Pointer[string]
	follow := func() { target.Store(new(cmp.Or(r.vip, addressNow(t, "cp-1")) + ":6443")) }
	follow()
	ps := startProbes(t, kubeconfigOf(t, old), func(c *probe.Config) {
		c.REST.ServerName = "kubernetes"
		c.REST.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, *target.Load())
		}
	})
	for i, host := range r.hosts {
		r.renumber(t, host, fmt.Sprint(lab.OtherNetwork, 101+i))
	}
	if r.vip != "" {
		r.vip = lab.OtherNetwork + "100"
	}
	powerCycle(t, r.hosts...)
	wantSaid(t, ha(t, "status", old), "migrate addresses")
	wantSaid(t, ha(t, "status", r.inventory()), "migrate addresses --plan --from")
	shown(t, 2, "migrate", "addresses", "--plan", "--from", old, r.inventory())
	began := time.Now()
	killedThenRun(t, at, r.migrate(t, "--from", old)...)
	awaitVerdict(t, r.inventory(), 2*time.Minute, "PASS", passes)
	took := time.Since(began)
	t.Logf("PASS after %s, which is %.2f times the install of %s", took.Round(time.Second), took.Seconds()/r.installed.Seconds(), r.installed.Round(time.Second))
	follow()
	ps.await(t, 10, 2*time.Minute)
	ps.readBack(t, "all hosts are renumbered")
	l.findWorkers(t)
	l.checkAfterOutage(t, "all hosts are renumbered")
	if now := nodeUIDs(t); now != uids {
		t.Errorf("the Nodes were %s, and are %s", uids, now)
	}
	for host, files := range onEach(t, r.hosts, `grep -rlE '198\.51\.100\.[0-9]{2}' /etc/kubernetes/manifests /etc/kubernetes/*.conf /var/lib/kubelet/*.env /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf 2>/dev/null || true`) {
		if files != "" {
			t.Errorf("%s has an old address in %s", host, files)
		}
	}
	ha(t, "upgrade", "--plan", r.inventory()).want(t, 0)
	wantNothingToApply(t, r.inventory(), "at the new addresses")
}
