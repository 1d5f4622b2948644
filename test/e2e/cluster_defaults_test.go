//go:build e2e

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// defaultsAtWork asks the running programs for each default of a new cluster.
func defaultsAtWork(t *testing.T) {
	for _, node := range baseNodes {
		config := kubectl(t, "get", "--raw", "/api/v1/nodes/"+node+"/proxy/configz") // the API server verifies that kubelet
		for _, want := range []string{`"systemReserved":\{"cpu":"\d+m","memory":"\d+Mi","pid":"\d+"\}`, `"podPidsLimit":\d+`} {
			if !regexp.MustCompile(want).MatchString(config) {
				t.Errorf("the kubelet of %s lacks %s", node, want)
			}
		}
		if tainted := strings.Contains(config, `"registerWithTaints"`); tainted != strings.HasPrefix(node, "cp-") {
			t.Errorf("%s registers with taints: %t", node, tainted)
		}
	}
	shell(t, "cp-1", `test "$(systemctl show --value -p MemoryMin kubelet)" -gt 0`)
	shell(t, "cp-1", `awk '/^Max open files/ {exit !($4 >= 65535 || $4 + 1 >= $5)}' /proc/$(pidof -s kube-proxy)/limits`)
	shell(t, "cp-1", `grep -qz -e --kubelet-certificate-authority= /proc/$(pidof -s kube-apiserver)/cmdline`)
	const request = "jsonpath={.spec.containers[0].resources.requests.memory}"
	if got := kubectl(t, "-n", "kube-system", "get", "pod", "etcd-cp-1", "-o", request); strings.TrimSpace(got) != "512Mi" {
		t.Errorf("etcd requests %s", got)
	}
	const toleration = `jsonpath={.spec.tolerations[?(@.key=="node.kubernetes.io/unreachable")].tolerationSeconds}`
	if got := kubectl(t, "run", "tolerant", "--image=none", "--dry-run=server", "-o", toleration); strings.TrimSpace(got) != "60" {
		t.Errorf("a pod stays on a dead node for %s s", got)
	}
	shell(t, "cp-1", `kubectl --kubeconfig /etc/kubernetes/admin.conf -n kube-system patch service kube-dns --dry-run=server \
	-p '{"spec":{"externalIPs":["203.0.113.1"]}}' 2>&1 | grep -q 'external IPs is denied'`)
}
