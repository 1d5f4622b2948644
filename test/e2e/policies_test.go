//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

const policyPod = `---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: default, labels: {test: policies, name: %[1]s}}
spec:
  nodeName: %[2]s
  terminationGracePeriodSeconds: 0
  containers: [{name: echo, image: "` + echoImage + `"}]
`

const admitPolicy = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: server, namespace: default, labels: {test: policies}}
spec:
  podSelector: {matchLabels: {name: server}}
  ingress: [{from: [{podSelector: {matchLabels: {name: %s}}}]}]
`

const onlyDNSPolicy = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: lookups, namespace: kube-system, labels: {test: policies}}
spec:
  podSelector: {matchLabels: {app: lookups}}
  policyTypes: [Ingress, Egress]
  egress:
  - to: [{namespaceSelector: {}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]
    ports: [{protocol: UDP, port: 53}]
`

// startPolicyPods starts a server, a client "near" on its node and a client
// "far" on another. It returns the server's URL.
func startPolicyPods(t *testing.T) string {
	t.Helper()
	t.Cleanup(func() { kubectl(t, "delete", "pods,networkpolicies", "--all-namespaces", "-l", "test=policies") })
	applyManifest(t, "policy-pods", fmt.Sprintf(policyPod, "server", "w-1")+fmt.Sprintf(policyPod, "near", "w-1")+fmt.Sprintf(policyPod, "far", "cp-1"))
	kubectl(t, "wait", "--for=condition=Ready", "--timeout=55s", "pods", "-l", "test=policies")
	return "http://" + net.JoinHostPort(kubectl(t, "get", "pod", "server", "-o", "jsonpath={.status.podIP}"), "8080")
}

func admit(t *testing.T, client string) {
	t.Helper()
	applyManifest(t, "policy", fmt.Sprintf(admitPolicy, client))
}

// awaitAdmitted waits until exactly these clients reach the server.
func awaitAdmitted(t *testing.T, url, want string) {
	t.Helper()
	const script = `for pod in near far; do
	case $(kubectl --kubeconfig /etc/kubernetes/admin.conf exec "$pod" -- /echo once "$0" 2>&1) in
	server) echo "$pod" ;;
	'echo: Get '*) ;;
	*) echo "$pod-was-not-asked" ;;
	esac
done`
	for deadline := time.Now().Add(90 * time.Second); ; time.Sleep(500 * time.Millisecond) {
		got := strings.Join(strings.Fields(onHost(t, "cp-1", "sh", "-c", script, url)), " ")
		if got == want {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the server is reached by %q, want %q", got, want)
		}
	}
}

// networkPolicies shows by pods that a new cluster enforces policies.
func networkPolicies(t *testing.T) {
	url := startPolicyPods(t)
	awaitAdmitted(t, url, "near far")
	for _, client := range []string{"near", "far"} {
		admit(t, client)
		awaitAdmitted(t, url, client)
	}
	t.Run("the tunnel admits only Nodes", tunnelAdmitsOnlyNodes)
	if !*long {
		return
	}
	t.Run("while pods churn", lookupsUnderChurn)
	t.Run("while a master is off", func(t *testing.T) {
		power(t, "cp-3", false)
		awaitAdmitted(t, url, "far")
		admit(t, "near")
		awaitAdmitted(t, url, "near")
		power(t, "cp-3", true)
		awaitFaultless(t, writeInventory(t, nil, nil), 4*time.Minute)
	})
}

// tunnelAdmitsOnlyNodes sends from a balancer, which is no Node. The pods above have shown that the Nodes pass.
func tunnelAdmitsOnlyNodes(t *testing.T) {
	dropped := func() string { return shell(t, "w-1", "iptables -t security -v -S HA-INSTALL-TUNNEL | grep DROP") }
	before := dropped()
	shell(t, "lb-1", "bash -c 'echo >/dev/udp/"+addressOf(t, "w-1")+"/8472'")
	if after := dropped(); after == before {
		t.Errorf("w-1 has not dropped the packet: %s", after)
	}
}

// lookupsUnderChurn: each pod that comes or goes makes every node rewrite its rules.
func lookupsUnderChurn(t *testing.T) {
	applyManifest(t, "only-dns", onlyDNSPolicy)
	defer startLookups(t).watch(t, "40 pods come and go beside clients under a policy")()
	for round := range 10 {
		manifest := ""
		for _, node := range baseNodes {
			manifest += fmt.Sprintf(policyPod, fmt.Sprint("churn-", round, "-", node), node)
		}
		applyManifest(t, "churn", manifest)
		kubectl(t, "wait", "--for=condition=Ready", "--timeout=55s", "-f", "/root/churn.yaml")
		kubectl(t, "delete", "-f", "/root/churn.yaml")
	}
}

// policiesOffAndOn leaves no rule behind, and turns enforcement on only when told to.
func policiesOffAndOn(t *testing.T) {
	apply := func(setting string) {
		ha(t, "apply", writeInventory(t, nil, func(d document) { d.network()["cni"] = map[string]string{"networkPolicy": setting} })).want(t, 0)
	}
	url := startPolicyPods(t)
	admit(t, "far")
	awaitAdmitted(t, url, "far")
	defer startLookups(t).watch(t, "policies turned off and on")()
	apply("ignore")
	for _, node := range baseNodes {
		if left := shell(t, node, "iptables-save | grep -E 'KUBE-(ROUTER|POD-FW|NWPLCY)' || true"); left != "" {
			t.Errorf("%s keeps rules:\n%s", node, left)
		}
	}
	wantSaid(t, ha(t, "apply", writeInventory(t, nil, nil)), "does not enforce NetworkPolicies; it has 1")
	wantSaid(t, ha(t, "status", writeInventory(t, nil, nil)), "nothing enforces them")
	awaitAdmitted(t, url, "near far")
	apply("enforce")
	awaitAdmitted(t, url, "far")
}
