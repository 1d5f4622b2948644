//go:build e2e

package e2e

import (
	"maps"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/lab"
)

// labCilium is a way to run Cilium on the lab.
type labCilium struct {
	withoutProxy bool
	port         int
	version      string
	values       map[string]any
}

var withoutKubeProxy = labCilium{withoutProxy: true, port: 8472}

func ciliumSuite() []part {
	running := func(test func(*testing.T, string)) func(*testing.T) {
		return func(t *testing.T) {
			path := writeInventory(t, nil, withoutKubeProxy.edit)
			awaitFaultless(t, path, 3*time.Minute)
			test(t, path)
		}
	}
	return []part{
		{"from a bundle, behind firewalls", ciliumFromABundle},
		{"install without kube-proxy", ciliumInstall},
		{"upgrade", ciliumUpgrade},
		{"policies", wantPoliciesEnforced},
		{"a dead master", running(ciliumDeadMaster)},
		{"bad values", running(ciliumBadValues)},
		{"drill", running(ciliumDrill)},
		{"a deleted Node", running(ciliumDeletedNode)},
		{"restore", running(ciliumRestore)},
		{"rotate-ca", running(ciliumRotation)},
		{"reset", running(ciliumReset)},
		{"families", ciliumInBothFamilies},
	}
}

// ciliumRepairs keeps kube-proxy, as a user's cluster does by default.
func ciliumRepairs() []part {
	usual := func(test func(*testing.T, string)) func(*testing.T) {
		return func(t *testing.T) { test(t, writeInventory(t, nil, labCilium{port: 8472}.edit)) }
	}
	return []part{
		{"install", usual(func(t *testing.T, path string) {
			recreate(t, baseHosts...)
			installCilium(t, path)
			if on := kubectl(t, "-n", "kube-system", "get", "configmap", "cilium-config", "-o", "jsonpath={.data.enable-l7-proxy}"); on != "true" {
				t.Errorf("enable-l7-proxy is %q, want the chart's default", on)
			}
		})},
		{"reboot", usual(func(t *testing.T, path string) {
			ps := startProbes(t, kubeconfigOf(t, path), asTheyAre, fewWrites)
			r := ha(t, "reboot", path, "w-1", "cp-2")
			ps.unnoticed(t, "reboot in "+r.took.Round(time.Second).String())
			r.want(t, 0)
			awaitFaultless(t, path, time.Minute)
		})},
		{"replace", usual(func(t *testing.T, path string) { replaceReinstalled(t, path, isolate) })},
		{"recover", usual(recoverFromSurvivor)},
		{"every live item", usual(everyLiveItemOf)},
		{"policies", wantPoliciesEnforced},
		{"reset", usual(ciliumReset)},
	}
}

func (c labCilium) edit(d document) {
	values := map[string]any{
		// The chart's lists, without what a container may lack, or must not do to the machine.
		"securityContext": map[string]any{"capabilities": map[string][]string{
			"ciliumAgent":      strings.Fields("CHOWN KILL NET_ADMIN NET_RAW IPC_LOCK SYS_ADMIN DAC_OVERRIDE FOWNER SETGID SETUID"),
			"cleanCiliumState": {"NET_ADMIN", "SYS_ADMIN"},
		}},
	}
	maps.Copy(values, c.values)
	settings := map[string]any{"kubeProxyReplacement": c.withoutProxy, "values": values}
	if c.version != "" {
		settings["version"] = c.version
	}
	d.network()["cni"] = map[string]any{"plugin": "cilium", "port": c.port, "cilium": settings}
}

// isolate prepares nodes for Cilium, and checks at the test's end that this machine is as it was.
func isolate(t *testing.T, nodes ...string) {
	t.Helper()
	if err := theLab.IsolateKernel(t.Context(), nodes...); err != nil {
		t.Fatal(err)
	}
	machine := func() string {
		out, err := exec.Command("sh", "-c", "cd /proc/sys/kernel && cat unprivileged_bpf_disabled timer_migration && ls /sys/fs/bpf").Output()
		if err != nil {
			t.Error(err)
		}
		return string(out)
	}
	before := machine()
	t.Cleanup(func() {
		if now := machine(); now != before {
			t.Errorf("Cilium has changed this machine from %q to %q", before, now)
		}
	})
}

func installCilium(t *testing.T, path string) {
	t.Helper()
	isolate(t, baseNodes...)
	ha(t, "plan", path).want(t, 2)
	r := ha(t, "apply", "-o", "json", path)
	r.want(t, 0)
	wantDataPathProven(t, r)
	t.Logf("bare hosts to a verified cluster with Cilium: %s", r.took.Round(time.Second))
	wantNothingToApply(t, path, "after the install")
}

func wantDaemonSets(t *testing.T, want string) {
	t.Helper()
	if got := kubectl(t, "-n", "kube-system", "get", "daemonsets", "-o", "jsonpath={.items[*].metadata.name}"); got != want {
		t.Errorf("kube-system has the DaemonSets %q, want %q", got, want)
	}
}

func wantPoliciesEnforced(t *testing.T) {
	url := startPolicyPods(t)
	awaitAdmitted(t, url, "near far")
	for _, client := range []string{"near", "far"} {
		admit(t, client)
		awaitAdmitted(t, url, client)
	}
}

// ciliumFromABundle keeps kube-proxy.
func ciliumFromABundle(t *testing.T) {
	undisturbed.state = nil
	recreate(t, baseHosts...)
	installOn(t, map[string]string{"cp-1": "firewalld netbase", "cp-2": "ufw", "cp-3": "nftables"})
	for host, script := range map[string]string{"cp-1": closedByFirewalld, "cp-2": closedByUfw, "cp-3": closedByNft} {
		shell(t, host, script)
	}
	file, usual := filepath.Join(t.TempDir(), "site.tar"), labCilium{port: 8472}
	ha(t, "bundle", "create", "--distribution", theLab.Distribution, "-o", file, "--inventory", writeInventory(t, nil, usual.edit)).want(t, 0)
	path := writeInventory(t, nil, func(d document) {
		usual.edit(d)
		fromBundle(file)(d)
		d.spec()["firewall"] = "manage"
	})
	installCilium(t, path)
	wantDaemonSets(t, "cilium coredns-local kube-proxy")
	t.Run("policies", wantPoliciesEnforced)
}

// ciliumInBothFamilies keeps kube-proxy: without it, the agents compile for six minutes on the lab's cores.
func ciliumInBothFamilies(t *testing.T) {
	bareWithIPv6(t)
	installCilium(t, writeInventory(t, nil, func(d document) {
		labCilium{port: 8472}.edit(d)
		dualStack(d)
	}))
	policiesInBothFamilies(t)
}

func olderCilium(t *testing.T) string {
	older := withoutKubeProxy
	older.version = lab.OlderCilium
	return writeInventoryOf(t, lab.OlderVersion, nil, older.edit)
}

func ciliumInstall(t *testing.T) {
	undisturbed.state = nil
	recreate(t, baseHosts...)
	installCilium(t, olderCilium(t))
	wantDaemonSets(t, "cilium coredns-local")
}

// ciliumUpgrade upgrades Kubernetes by a minor, and Cilium by a patch.
func ciliumUpgrade(t *testing.T) {
	path := writeInventory(t, nil, withoutKubeProxy.edit)
	names := startLookups(t)
	judge, ps := names.watch(t, "upgrade"), startProbes(t, kubeconfigOf(t, olderCilium(t)), asTheyAre)
	r := ha(t, "upgrade", "--yes", "--backup-directory", t.TempDir(), path)
	r.want(t, 0)
	ps.unnoticed(t, "upgrade in "+r.took.Round(time.Second).String())
	judge()
	names.stop(t)
	images := kubectl(t, "-n", "kube-system", "get", "pods", "-l", "k8s-app=cilium", "-o", "jsonpath={.items[*].spec.containers[0].image}")
	if strings.Count(images, inventory.DefaultCiliumVersion) != len(baseNodes) {
		t.Errorf("the agents run %s", images)
	}
	wantDaemonSets(t, "cilium coredns-local")
	wantNothingToApply(t, path, "after the upgrade")
}

func ciliumDeadMaster(t *testing.T, path string) {
	judge := startLookups(t).watch(t, "power off cp-3", "cp-3")
	power(t, "cp-3", false)
	time.Sleep(20 * time.Second) // the wait below is limited to a minute
	kubectl(t, "wait", "--for=condition=Ready=Unknown", "--timeout=55s", "node/cp-3")
	judge()
	power(t, "cp-3", true)
	awaitFaultless(t, path, 4*time.Minute)
}

// ciliumBadValues gives the agents a flag that only they can judge.
func ciliumBadValues(t *testing.T, path string) {
	bad := withoutKubeProxy
	bad.values = map[string]any{"healthPort": "high"}
	if r := ha(t, "apply", writeInventory(t, nil, bad.edit)); r.code == 0 || !strings.Contains(r.stderr, "healthPort") || strings.Contains(r.stdout, "preflight") {
		t.Errorf("a value of the wrong type: exit %d\n%s", r.code, r.tail())
	}
	bad.values, bad.port = nil, 8473
	ha(t, "plan", writeInventory(t, nil, bad.edit)).want(t, 3, "spec.network.cni.port: the cluster has 8472")
	ha(t, "plan", writeInventory(t, nil, nil)).want(t, 3, "the cluster has Cilium, the inventory wants flannel")

	bad.values, bad.port = map[string]any{"extraArgs": []string{"--no-such-flag"}}, 8472
	wantSaid(t, ha(t, "plan", writeInventory(t, nil, bad.edit)), "--no-such-flag")
	r := ha(t, "apply", writeInventory(t, nil, bad.edit))
	r.want(t, 6, "unknown flag: --no-such-flag")
	if ready := kubectl(t, "-n", "kube-system", "get", "daemonset", "cilium", "-o", "jsonpath={.status.numberReady}"); ready != "3" {
		t.Errorf("%s agents are ready, want all but one", ready)
	}
	r = ha(t, "status", "--timeout", "15s", path)
	if wantSaid(t, r, "cilium is not ready on"); r.code == 0 {
		t.Error("status has passed")
	}
	ha(t, "apply", path).want(t, 0)
}

func ciliumDrill(t *testing.T, path string) {
	for _, s := range played(t, runDrill(t, "--scenario", "master,partition", path)).Scenarios {
		t.Logf("%s on %s: %s, longest write gap %s", s.Scenario, s.Host, s.Verdict, s.WriteGap())
	}
}

// ciliumDeletedNode goes on until the Node has another subnet. A controller that has just started gives it the same.
func ciliumDeletedNode(t *testing.T, path string) {
	subnet := func() string { return kubectl(t, "get", "node", "w-1", "-o", "jsonpath={.spec.podCIDR}") }
	for was, tries := subnet(), 0; subnet() == was; tries++ {
		if tries == 3 {
			t.Fatal("w-1 keeps its subnet")
		}
		kubectl(t, "delete", "node", "w-1")
		r := ha(t, "apply", "-o", "json", path)
		r.want(t, 0)
		wantDataPathProven(t, r)
	}
	wantNothingToApply(t, path, "after the repair")
}

// ciliumRestore goes back to before the pods and their identities were made again.
func ciliumRestore(t *testing.T, path string) {
	store := t.TempDir()
	startPolicyPods(t)
	admit(t, "far")
	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path))
	admit(t, "near")
	kubectl(t, "delete", "pod", "far")
	ha(t, "restore", "--confirm", clusterName, "--from", made.Path, "--backup-directory", store, path).want(t, 0)
	awaitAdmitted(t, "http://"+kubectl(t, "get", "pod", "server", "-o", "jsonpath={.status.podIP}")+":8080", "far")
	wantNothingToApply(t, path, "after the restore")
}

func ciliumRotation(t *testing.T, path string) {
	ha(t, "certs", "rotate-ca", path).want(t, 0)
	ha(t, "certs", "rotate-ca", "--finish", path).want(t, 0)
	wantPoliciesEnforced(t)
	wantNothingToApply(t, path, "after the rotation")
}

const ciliumTraces = `{ iptables-save; ip6tables-save; ip -o link; ls /run /etc/sysctl.d; ls /etc/cni/net.d/*.conflist; find /sys/fs/bpf; } 2>/dev/null | grep -i cilium; exit 0`

func wantNoTraces(t *testing.T, script string, nodes ...string) {
	t.Helper()
	for host, left := range onEach(t, nodes, script) {
		if left != "" {
			t.Errorf("left on %s:\n%s", host, left)
		}
	}
}

func ciliumReset(t *testing.T, path string) {
	ha(t, "reset", "--no-backup", "--confirm", clusterName, path).want(t, 0)
	wantNoTraces(t, ciliumTraces, baseNodes...)
	recreate(t, baseHosts...)
}
