//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// hostPorts stands for an ingress controller.
const hostPorts = `apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ports, namespace: kube-system}
spec:
  selector: {matchLabels: {app: ports}}
  template:
    metadata: {labels: {app: ports}}
    spec:
      tolerations: [{operator: Exists}]
      containers: [{name: echo, image: "` + echoImage + `", ports: [{containerPort: 8080, hostPort: 8088}]}]
`

const flannelTraces = `{ iptables-save; ip -o link; ls /run /etc/cni/net.d; } | grep -i -e flannel -e cni0 -e cbr0 -e KUBE-ROUTER; exit 0`

// networkMove is the tenants' cluster, with its inventory before and after.
type networkMove struct {
	tenants
	flannel, cilium string
	nodes           []string
}

func networkMoveSuite() []part {
	moving := func(test func(networkMove, *testing.T)) func(*testing.T) {
		return func(t *testing.T) {
			m := networkMove{tenants: prepareTenants(t), nodes: append(slices.Clone(baseNodes), "w-2")}
			after := m.tenants
			after.edit = labCilium{port: 8473}.edit
			m.flannel, m.cilium = m.inventory(t, lab.DefaultVersion), after.inventory(t, lab.DefaultVersion)
			test(m, t)
		}
	}
	return []part{
		{"a database on flannel", moving(networkMove.begin)},
		{"refused moves", moving(networkMove.refusals)},
		{"half way and back", moving(networkMove.halfWayAndBack)},
		{"the whole way", moving(networkMove.wholeWay)},
		{"policies", wantPoliciesEnforced},
		{"a dead master", moving(func(m networkMove, t *testing.T) { ciliumDeadMaster(t, m.cilium) })},
		{"a backup of flannel", moving(networkMove.restoreOlder)},
		{"reset", moving(func(m networkMove, t *testing.T) { ciliumReset(t, m.cilium) })},
	}
}

func (m networkMove) begin(t *testing.T) {
	undisturbed.state = nil
	m.install(t, lab.DefaultVersion)
	applyManifest(t, "ports", hostPorts)
	m.wantConnected(t)
}

// wantConnected asks from a pod on each node: the pods on all nodes, and their host ports.
func (m networkMove) wantConnected(t *testing.T) {
	t.Helper()
	kubectl(t, "-n", "kube-system", "rollout", "status", "daemonset/ports", "--timeout=55s")
	each := func(fields string) []string {
		return strings.Fields(kubectl(t, "-n", "kube-system", "get", "pods", "-l", "app=ports", "-o", "jsonpath={range .items[*]}"+fields+" {end}"))
	}
	urls := each("http://{.status.podIP}:8080 http://{.status.hostIP}:8088")
	if len(urls) != 2*len(m.nodes) {
		t.Fatalf("the pods have the addresses %q", urls)
	}
	for _, pod := range each("{.metadata.name}") {
		kubectl(t, append([]string{"-n", "kube-system", "exec", pod, "--", "/echo", "get"}, urls...)...)
	}
}

func (m networkMove) refusals(t *testing.T) {
	ha(t, "plan", m.cilium).want(t, 3, "ha-install migrate network")
	admit(t, "far")
	defer kubectl(t, "delete", "networkpolicy", "server")
	ha(t, "migrate", "network", writeInventory(t, nil, labCilium{port: 8472}.edit)).want(t, 3, "w-2", "spec.network.cni.port: 8473", "--suspend-policies")
	r := ha(t, "migrate", "network", "--plan", "--suspend-policies", m.cilium)
	r.want(t, 2)
	wantSaid(t, r, "protect no pod on a moved node")

	const rule = " INPUT -t mangle -p udp --dport 8473 -j DROP"
	breakOn(t, "w-2", "iptables -I"+rule, "iptables -D"+rule)
	ha(t, "migrate", "network", "--suspend-policies", m.cilium).want(t, 3, "UDP port 8473 does not reach w-2")
}

func (m networkMove) halfWayAndBack(t *testing.T) {
	isolate(t, m.nodes...)
	db := startLedger(t, kubeconfigOf(t, m.flannel))
	judge := startLookups(t).watch(t, "two workers move, and move back", "w-1")
	if r := (killPoint{phase: "workloads", host: "w-2"}).kill(t, "migrate", "network", "-o", "json", m.cilium); r.code != -1 {
		t.Fatalf("exit %d\n%s", r.code, r.tail())
	}
	m.wantConnected(t)
	db.check(t, "both workers have moved")
	wantSaid(t, ha(t, "status", "--timeout", "15s", m.cilium), "ha-install migrate network")
	ha(t, "apply", m.flannel).want(t, 3, "was interrupted")

	db.survives(t, "back to flannel", "migrate", "network", m.flannel)
	judge()
	m.wantConnected(t)
	wantNoTraces(t, ciliumTraces, m.nodes...)
	wantNothingToApply(t, m.flannel, "after going back")
}

func backupsOfFlannel() string { return filepath.Join(theLab.Root, ".lab", "backups-of-flannel") }

func (m networkMove) wholeWay(t *testing.T) {
	isolate(t, m.nodes...)
	if err := os.RemoveAll(backupsOfFlannel()); err != nil {
		t.Fatal(err)
	}
	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", backupsOfFlannel(), m.flannel))
	if err := os.Symlink(made.Path, filepath.Join(backupsOfFlannel(), "last")); err != nil {
		t.Fatal(err)
	}
	kubeconfig, ready := kubeconfigOf(t, m.flannel), readySince(t)
	db, ps := startLedger(t, kubeconfig), startProbes(t, kubeconfig, asTheyAre, fewWrites)
	killedThenFinished(t, []killPoint{{phase: "to-cilium", host: "w-2", inside: true, after: 3 * time.Second}, {phase: "network"}},
		"migrate", "network", "-o", "json", m.cilium)
	ps.unnoticed(t, "migrate network")
	db.mu.Lock()
	if gap := db.span.longestGap; gap > 20*time.Second {
		t.Errorf("the database took no row for %s, which is longer than it takes to change its primary", gap)
	}
	db.mu.Unlock()
	db.check(t, "migrate network")
	wantBothInstances(t, "when the move ends")
	if now := readySince(t); now != ready {
		t.Errorf("a Node was not ready:\nbefore %s\nafter  %s", ready, now)
	}
	m.wantConnected(t)
	wantNoTraces(t, flannelTraces, m.nodes...)
	wantDaemonSets(t, "cilium coredns-local kube-proxy ports")
	wantNothingToApply(t, m.cilium, "after the move")
	wantSaid(t, ha(t, "migrate", "network", m.cilium), "nothing to move")
}

func (m networkMove) restoreOlder(t *testing.T) {
	from, err := os.Readlink(filepath.Join(backupsOfFlannel(), "last"))
	if err != nil {
		t.Fatal(err)
	}
	ha(t, "restore", "--confirm", clusterName, "--from", from, "--backup-directory", t.TempDir(), m.cilium).
		want(t, 3, "the data is restored", "ha-install migrate network")
	ha(t, "migrate", "network", m.cilium).want(t, 0)
	m.wantConnected(t)
	wantNoTraces(t, flannelTraces, m.nodes...)
	awaitFaultless(t, m.cilium, 3*time.Minute)
}
