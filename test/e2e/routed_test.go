//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
	"github.com/ha-install/ha-install/test/lab"
)

const localEndpoint = "127.0.0.1:7443"

// routedInventory describes nodes in three subnets, each with its own balancer.
func routedInventory(t *testing.T, o lab.InventoryOptions) string {
	t.Helper()
	if o.Routed = true; o.Hosts == nil {
		o.Hosts = baseNodes
	}
	path := filepath.Join(t.TempDir(), "inventory.yaml")
	if err := theLab.WriteInventory(path, o); err != nil {
		t.Fatal(err)
	}
	return path
}

func route(t *testing.T, hosts ...string) {
	t.Helper()
	if err := theLab.Route(t.Context(), hosts...); err != nil {
		t.Fatal(err)
	}
}

// installRouted makes a cluster on bare hosts behind a new router.
func installRouted(t *testing.T, path string) {
	t.Helper()
	undisturbed.state = nil
	recreate(t, baseHosts...)
	if err := theLab.StartRouter(t.Context()); err != nil {
		t.Fatal(err)
	}
	route(t, baseNodes...)
	r := ha(t, "apply", "-o", "json", path)
	r.want(t, 0)
	wantDataPathProven(t, r)
	t.Logf("bare hosts in three subnets to a verified cluster: %s", r.took.Round(100*time.Millisecond))
}

// needRouted returns the inventory of a healthy routed cluster, which it makes if the lab has none.
func needRouted(t *testing.T) string {
	t.Helper()
	path := routedInventory(t, lab.InventoryOptions{})
	if _, err := theLab.Exec(t.Context(), "w-1", "grep", "-q", localEndpoint, "/etc/kubernetes/kubelet.conf"); err != nil {
		installRouted(t, path)
	}
	awaitFaultless(t, path, 3*time.Minute)
	return path
}

// leaveRouted leaves bare hosts, and no router.
func leaveRouted(t *testing.T) {
	recreate(t, baseHosts...)
	if err := theLab.StopRouter(t.Context()); err != nil {
		t.Error(err)
	}
}

// probesOnTheWorker write through the local balancer of w-1, as its kubelet does.
func probesOnTheWorker(t *testing.T, path string, change ...func(*probe.Config)) probes {
	t.Helper()
	route := throughTheWorker(t)
	return startProbes(t, kubeconfigOf(t, path), append(change, func(c *probe.Config) { route(c.REST) })...)
}

// throughTheWorker sends a client through the balancer of w-1.
func throughTheWorker(t *testing.T) func(*rest.Config) {
	t.Helper()
	tunnel, err := theLab.Tunnel("w-1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = tunnel.Close() })
	return func(c *rest.Config) { c.Host, c.Dial = "https://"+localEndpoint, tunnel.DialContext }
}

// wantLocalLists checks that each node's HAProxy has exactly these masters.
func wantLocalLists(t *testing.T, nodes []string, want ...string) {
	t.Helper()
	const servers = `echo "show stat -1 4 -1" | socat - /run/haproxy/admin.sock | grep ^kube-apiserver, | cut -d , -f 2`
	for node, got := range onEach(t, nodes, servers) {
		if !slices.Equal(strings.Fields(got), want) {
			t.Errorf("the balancer of %s has %q, want %q", node, strings.Fields(got), want)
		}
	}
}

// contextsThatWork returns those of the administrator's kubeconfig through which the API answers.
func contextsThatWork(t *testing.T, path string) (names []string) {
	t.Helper()
	file, err := clientcmd.LoadFromFile(kubeconfigOf(t, path))
	if err != nil {
		t.Fatal(err)
	}
	for name := range file.Contexts {
		config, err := clientcmd.NewNonInteractiveClientConfig(*file, name, &clientcmd.ConfigOverrides{}, nil).ClientConfig()
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		if _, err := kubernetes.NewForConfigOrDie(config).CoreV1().Nodes().List(ctx, metav1.ListOptions{}); err == nil {
			names = append(names, name)
		}
		cancel()
	}
	slices.Sort(names)
	return names
}

func routedInstall(t *testing.T) {
	path := routedInventory(t, lab.InventoryOptions{})
	installRouted(t, path)
	awaitFaultless(t, path, time.Minute)
	wantLocalLists(t, baseNodes, masters...)
	for _, name := range masters[1:] {
		other, _ := theLab.Host(name)
		if way := shell(t, "cp-1", "ip route get "+other.RoutedAddress()); !strings.Contains(way, " via ") {
			t.Errorf("cp-1 reaches %s without the router: %s", name, way)
		}
	}
	const more = `command -v keepalived; ss -Hltnp | grep haproxy | awk '$4 !~ /^127\./'`
	for node, found := range onEach(t, baseNodes, more) {
		if found != "" {
			t.Errorf("%s has more than HAProxy on loopback: %s", node, found)
		}
	}
	if got, want := contextsThatWork(t, path), []string{"lab", "lab-cp-1", "lab-cp-2", "lab-cp-3"}; !slices.Equal(got, want) {
		t.Errorf("these contexts work: %q, want %q", got, want)
	}
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("one more apply changed %d steps", n)
	}
	wide := ha(t, "status", "-o", "wide", "--timeout", "15s", path)
	wide.want(t, 0)
	t.Log(wide.stdout)
}

// routedRenew restarts every master, and drains no balancer.
func routedRenew(t *testing.T) {
	path := needRouted(t)
	defer startLookups(t).watch(t, "certs renew --all")()
	ps := probesOnTheWorker(t, path, asTheyAre)
	stopSlowRequests := startSlowRequests(t, kubeconfigOf(t, path), throughTheWorker(t))
	r := ha(t, "certs", "renew", "--all", "--yes", "-o", "json", path)
	r.want(t, 0)
	stopSlowRequests()
	ps.await(t, 40, time.Minute)
	for _, report := range ps.stop(t, "certs renew --all in "+r.took.Round(time.Second).String()) {
		if len(report.Failures) > 0 {
			t.Errorf("%d requests failed, want none; the balancer of w-1:\n%s", len(report.Failures), shell(t, "w-1", "journalctl -qu haproxy -n 40"))
		}
	}
}

// leftAfter returns how long after since each node's HAProxy marked the master down.
func leftAfter(t *testing.T, master string, since time.Time) map[string]time.Duration {
	t.Helper()
	script := fmt.Sprintf(`journalctl -qu haproxy -o short-unix | awk '$1 > %.3f && /kube-apiserver\/%s is DOWN/ { print $1; exit }'`, float64(since.UnixMilli())/1000, master)
	after := map[string]time.Duration{}
	for node, stamp := range onEach(t, nodesBut([]string{master}), script) {
		seconds, err := strconv.ParseFloat(stamp, 64)
		if err != nil {
			t.Errorf("the HAProxy of %s has not marked %s down", node, master)
			continue
		}
		after[node] = time.UnixMilli(int64(seconds * 1000)).Sub(since).Round(10 * time.Millisecond)
	}
	return after
}

// routedDeadMaster pulls the plug of etcd's leader.
func routedDeadMaster(t *testing.T) {
	const limit = 3 * time.Second
	path := needRouted(t)
	s, _ := statusOf(t, path)
	victim := s.Quorum.Leader
	judge := startLookups(t).watch(t, "power off "+victim, victim)
	ps := probesOnTheWorker(t, path)
	began := time.Now()
	power(t, victim, false)
	ps.await(t, 100, time.Minute)
	after := leftAfter(t, victim, began)
	t.Logf("%s left the balancers after %v", victim, after)
	for node, took := range after {
		if took > limit {
			t.Errorf("%s left the balancer of %s after %s, want %s at most", victim, node, took, limit)
		}
	}
	if got := contextsThatWork(t, path); len(got) != len(masters) || got[0] != clusterName {
		t.Errorf("without %s these contexts work: %q", victim, got)
	}
	judge()
	power(t, victim, true)
	awaitFaultless(t, path, 4*time.Minute)
	ps.stop(t, "power off "+victim+", etcd's leader")
}

// routedStaleList damages the worker's balancer, and runs the command that status prints.
func routedStaleList(t *testing.T) {
	path := needRouted(t)
	const config, reload = " /etc/haproxy/haproxy.cfg", " && systemctl reload haproxy"
	for _, row := range []struct{ name, damage, text, command string }{
		{"a master is missing", "sed -i /cp-3/d" + config + reload, "w-1: the local balancer has a stale list of masters: it lacks cp-3", "ha-install apply " + path},
		{"a former address", `sed -i -E 's/(server cp-2 )[0-9.]+/\1203.0.113.60/'` + config + reload, "it has cp-2 at 203.0.113.60", "ha-install apply " + path},
		{"another CA", "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=former -keyout /dev/null -out /etc/haproxy/kubernetes-ca.crt" + reload, "may have a former CA", "ha-install apply " + path},
		{"HAProxy is stopped", "systemctl stop haproxy", "w-1: haproxy is stopped", "systemctl enable --now haproxy"},
	} {
		t.Run(row.name, func(t *testing.T) {
			shell(t, "w-1", row.damage)
			var seen struct {
				Causes []struct{ Text, Command, RunOn string }
			}
			err := lab.Await(t.Context(), "status to name the cause", 30*time.Second, func(context.Context) error {
				_, r := statusOf(t, path)
				if err := json.Unmarshal([]byte(r.stdout), &seen); err != nil || len(seen.Causes) == 0 || !strings.Contains(seen.Causes[0].Text, row.text) {
					return fmt.Errorf("the causes are %v", seen.Causes)
				}
				return nil
			})
			if err != nil || seen.Causes[0].Command != row.command {
				t.Errorf("%v; causes %v, want the command %q", err, seen.Causes, row.command)
			}
			if args, ours := strings.CutPrefix(row.command, "ha-install "); ours {
				ha(t, strings.SplitN(args, " ", 2)...).want(t, 0)
			} else {
				shell(t, "w-1", row.command)
			}
			awaitFaultless(t, path, time.Minute)
			wantLocalLists(t, baseNodes, masters...)
		})
	}
}

func routedDrills(t *testing.T) { allDrillsButTheBalancer(t, needRouted(t)) }

func allDrillsButTheBalancer(t *testing.T, args ...string) drill.Report {
	t.Helper()
	r := runDrill(t, args...)
	report := drillReport(t, r)
	if r.code != 0 || len(report.Scenarios) != len(drill.Names()) {
		t.Errorf("exit %d, and %d scenarios ran: %q", r.code, len(report.Scenarios), report.Error)
	}
	for _, s := range report.Scenarios {
		t.Logf("%-18s on %s: %s, longest write gap %s", s.Scenario, s.Host, s.Verdict, s.WriteGap())
		want := drill.Pass
		if s.Scenario == "balancer" {
			want = drill.LeftOut
		}
		if s.Verdict != want || s.Lost() != 0 {
			t.Errorf("%s: %s, %d acknowledged writes lost: %q", s.Scenario, s.Verdict, s.Lost(), s.Reasons)
		}
	}
	return report
}

// routedReplace replaces a dead master by one at another address, and then makes room for cp-3 again.
func routedReplace(t *testing.T) {
	path := needRouted(t)
	bareSpare(t)
	t.Cleanup(func() {
		if err := theLab.Recreate(context.Background(), newcomer); err != nil {
			t.Error(err)
		}
	})
	route(t, newcomer)
	all := routedInventory(t, lab.InventoryOptions{Hosts: []string{"cp-1", "cp-2", "cp-3", newcomer, "w-1"}})
	ps := probesOnTheWorker(t, path, asTheyAre)
	if err := theLab.PowerOff(t.Context(), "cp-3"); err != nil {
		t.Fatal(err)
	}
	ha(t, "replace", "--confirm", "cp-3", "--with", newcomer, "--backup-directory", t.TempDir(), all, "cp-3").want(t, 0)
	ps.stop(t, "replace of cp-3, dead, by "+newcomer)
	wantLocalLists(t, []string{"cp-1", "cp-2", newcomer, "w-1"}, "cp-1", "cp-2", newcomer)

	bareAgain(t, "cp-3")
	route(t, "cp-3")
	ps = probesOnTheWorker(t, path, asTheyAre)
	ha(t, "apply", all).want(t, 0)
	ha(t, "remove", "--confirm", newcomer, "--backup-directory", t.TempDir(), all, newcomer).want(t, 0)
	ps.unnoticed(t, "cp-3 joins, and "+newcomer+" leaves")
	wantLocalLists(t, baseNodes, masters...)
	if state := shell(t, newcomer, "systemctl is-active haproxy; exit 0"); state != "inactive" {
		t.Errorf("the HAProxy of %s is %s after its removal", newcomer, state)
	}
}

// routedRecover rebuilds the cluster from cp-1. The others then return with their old data, and join.
func routedRecover(t *testing.T) {
	path := needRouted(t)
	turnOff(t, "cp-3")
	turnOff(t, "cp-2")
	command := []string{"recover", "--confirm", clusterName, "--backup-directory", t.TempDir(), path}
	ha(t, append(command, "--lost", "cp-2,cp-3")...).want(t, 0)
	wantLocalLists(t, []string{"cp-1", "w-1"}, "cp-1")
	ps := probesOnTheWorker(t, path, asTheyAre)
	turnOn(t, "cp-2", "cp-3")
	ha(t, command...).want(t, 0)
	ps.unnoticed(t, "the old masters return and join")
	awaitFaultless(t, path, 2*time.Minute)
	wantLocalLists(t, baseNodes, masters...)
}

// routedUpgrade installs the older release from a bundle, which has HAProxy for the role of a balancer only.
func routedUpgrade(t *testing.T) {
	bundle := theLab.Bundle(lab.OlderVersion)
	if _, err := os.Stat(bundle); err != nil {
		t.Fatal(err)
	}
	before := routedInventory(t, lab.InventoryOptions{Version: lab.OlderVersion, Bundle: bundle})
	installRouted(t, before)
	after := routedInventory(t, lab.InventoryOptions{})
	ps := probesOnTheWorker(t, before, asTheyAre)
	ha(t, "upgrade", "--yes", "--backup-directory", t.TempDir(), after).want(t, 0)
	ps.unnoticed(t, "upgrade from "+lab.OlderVersion+" to "+lab.DefaultVersion)
	awaitFaultless(t, after, 2*time.Minute)
}

func routedReset(t *testing.T) {
	ha(t, "reset", "--no-backup", "--confirm", clusterName, needRouted(t)).want(t, 0)
	const left = `ls /etc/haproxy/haproxy.cfg 2>/dev/null; systemctl is-active haproxy | grep -vx inactive; systemctl is-enabled haproxy | grep -vx disabled; exit 0`
	for host, left := range onEach(t, baseNodes, left) {
		if left != "" {
			t.Errorf("%s: left after reset:\n%s", host, left)
		}
	}
}
