//go:build e2e

package e2e

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/drill"
)

func wantSaid(t *testing.T, r result, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(r.stdout+r.stderr, text) {
			t.Errorf("%s does not say %q:\n%s", r.args[0], text, r.tail())
		}
	}
}

// breakOn runs a script on a host, and another one when the test ends.
func breakOn(t *testing.T, host, script, undo string) {
	t.Helper()
	shell(t, host, script)
	t.Cleanup(func() { shell(t, host, undo) })
}

func cutOverlay(t *testing.T) {
	t.Helper()
	rule := "INPUT -p udp --dport 8472 -j DROP -s " + kubectl(t, "get", "node", "cp-2", "-o", `jsonpath={.status.addresses[?(@.type=="InternalIP")].address}`)
	breakOn(t, "w-1", "iptables -t mangle -I "+rule, "iptables -t mangle -D "+rule)
}

// podsCutOff drops the overlay's packets between two nodes. All Nodes stay Ready.
func podsCutOff(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	cutOverlay(t)
	s, r := statusOf(t, path)
	r.want(t, 10)
	if want := []string{"cp-2: does not reach the pods on w-1", "w-1: does not reach the pods on cp-2"}; !slices.Equal(s.Problems, want) {
		t.Errorf("problems %q, want %q", s.Problems, want)
	}
}

// applyUntil interrupts an apply as soon as it prints the text.
func applyUntil(t *testing.T, path, text string) result {
	t.Helper()
	p := start(t, text, "apply", path)
	t.Logf("apply said %q after %s", text, time.Since(p.began).Round(time.Second))
	_ = p.cmd.Process.Signal(os.Interrupt) // it may have ended
	r := p.end(t)
	t.Log(r.tail())
	wantSaid(t, r, text)
	return r
}

// brokenPods injects common host faults and checks the diagnoses of apply and status.
func brokenPods(t *testing.T) {
	path := writeInventory(t, nil, nil)
	forgetProof := func() {
		kubectl(t, "-n", "kube-system", "patch", "configmap", "ha-install", "-p", `{"data":{"data-path":""}}`)
	}
	restartDNS := func() {
		kubectl(t, "-n", "kube-system", "delete", "pod", "-l", "k8s-app=kube-dns", "--field-selector", "spec.nodeName=w-1")
	}
	t.Run("a name server on loopback", func(t *testing.T) {
		t.Cleanup(restartDNS)
		breakOn(t, "w-1", "cp /etc/resolv.conf /root/resolv.conf && echo nameserver 127.0.0.1 >/etc/resolv.conf", "cat /root/resolv.conf >/etc/resolv.conf")
		restartDNS()
		wantSaid(t, applyUntil(t, path, "w-1: CoreDNS forwards to itself"), "NameServers", "kubeletConfiguration.resolvConf")
		wantSaid(t, ha(t, "status", path), "w-1: DNS pod coredns-local-", "DEGRADED")
	})
	t.Run("the overlay's port is closed", func(t *testing.T) {
		awaitFaultless(t, path, 2*time.Minute)
		cutOverlay(t)
		applyUntil(t, path, "likely cause: something drops UDP port 8472")
		forgetProof()
		wantSaid(t, applyUntil(t, path, "(the pod on cp-2)"), "w-1: pods are not reached by their addresses")
	})
	t.Run("another pod network has left its file", func(t *testing.T) {
		const file = "/etc/cni/net.d/05-cilium.conflist"
		breakOn(t, "w-1", `echo '{"cniVersion":"0.3.1","name":"cilium","plugins":[{"type":"cilium-cni"}]}' >`+file, "rm "+file)
		forgetProof()
		wantSaid(t, applyUntil(t, path, "likely cause: w-1: "+file), `failed to find plugin "cilium-cni"`)
	})
	ha(t, "apply", path).want(t, 0)
}

// kubeadmsDNS takes the cluster back to one Deployment of CoreDNS. The drill must
// fail on that, and apply must fix it unnoticed.
func kubeadmsDNS(t *testing.T) {
	path := writeInventory(t, nil, nil)
	system := func(args ...string) { kubectl(t, append([]string{"-n", "kube-system"}, args...)...) }
	system("patch", "service", "kube-dns", "-p", `{"spec":{"trafficDistribution":null}}`)
	system("delete", "daemonset", "coredns-local", "--cascade=foreground")
	s, _ := statusOf(t, path)
	system("patch", "deployment", "coredns", "-p", `{"spec":{"replicas":2,"template":{"spec":{"nodeName":"`+s.Quorum.Leader+`"}}}}`) // the drill's victim
	t.Cleanup(func() { system("rollout", "undo", "deployment/coredns") })
	system("rollout", "status", "deployment/coredns")
	wantSaid(t, ha(t, "status", path), "no DNS pod runs on ")

	r := ha(t, "drill", "--confirm", clusterName, "--scenario", "master", "-o", "json", path)
	r.want(t, 14)
	report := drillReport(t, r)
	reasons := strings.Join(report.Scenarios[0].Reasons, "\n")
	t.Log(reasons)
	if report.Verdict != drill.Fail || !strings.Contains(reasons, "lookups on w-1 failed") {
		t.Errorf("the drill says %s", report.Verdict)
	}
	wantSaid(t, ha(t, "plan", path), "DaemonSet kube-system/coredns-local", "Service kube-system/kube-dns", "Deployment kube-system/coredns")
	defer startLookups(t).watch(t, "apply adds a CoreDNS to each node")()
	ha(t, "apply", path).want(t, 0)
}
