//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const guardedApp = `---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: tainted}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {terminationGracePeriodSeconds: 1, containers: [{name: c, image: '%s'}]}}
---
{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web, namespace: tainted}, spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}}
`

// podsMoveForATaint opens the masters of a running cluster to pods, and closes its only worker.
func podsMoveForATaint(t *testing.T) {
	with := func(onMasters, onWorker []map[string]string) string {
		return writeInventory(t, nil, func(d document) {
			for _, item := range d.spec()["hosts"].([]any) {
				if h := item.(map[string]any); h["role"] == "control-plane" && onMasters != nil {
					h["taints"] = onMasters
				} else if h["role"] == "worker" && onWorker != nil {
					h["taints"] = onWorker
				}
			}
		})
	}
	kubectl(t, "create", "namespace", "tainted")
	t.Cleanup(func() {
		kubectl(t, "delete", "namespace", "tainted", "--wait=false")
		ha(t, "apply", with(nil, nil)).want(t, 0)
	})
	applyManifest(t, "tainted", fmt.Sprintf(guardedApp, echoImage))
	kubectl(t, "-n", "tainted", "rollout", "status", "deployment/web", "--timeout", "2m")

	path := with([]map[string]string{}, []map[string]string{{"key": "example.com/gpu", "effect": "NoExecute"}})
	wantPrinted(t, ha(t, "plan", path), 2, "Deployment tainted/web  has its pods evicted from w-1", "taint node-role.kubernetes.io/control-plane:NoSchedule is removed")
	wantPrinted(t, ha(t, "apply", "-v", path), 0, "is held back")
	if nodes := kubectl(t, "-n", "tainted", "get", "pods", "-o", "jsonpath={..spec.nodeName}"); strings.Count(nodes, "cp-") != 3 || strings.Contains(nodes, "w-1") {
		t.Errorf("the pods are on %s", nodes)
	}
	wantText(t, "the Nodes that MetalLB skips", kubectl(t, "get", "nodes", "-l", "node.kubernetes.io/exclude-from-external-load-balancers", "-o", "jsonpath={..metadata.name}"), "")
	wantNothingToApply(t, path, "after the taints")
}

// kubeProxyCrashes leaves its rules behind, so that names still resolve.
func kubeProxyCrashes(t *testing.T) {
	path := writeInventory(t, nil, nil)
	restart := "; $k -n kube-system delete pods -l k8s-app=kube-proxy --wait=false"
	kubectlShell(t, `$k -n kube-system patch daemonset kube-proxy --type json -p '[{"op":"add","path":"/spec/template/spec/containers/0/command/-","value":"--no-such-flag"}]'`+restart)
	awaitVerdict(t, path, 2*time.Minute, "the dead kube-proxy", func(r result) bool { return r.code != 0 && strings.Contains(r.stdout, "its kube-proxy does not run") })
	kubectlShell(t, "$k -n kube-system rollout undo daemonset/kube-proxy"+restart)
	awaitVerdict(t, path, 2*time.Minute, "PASS", passes)
}
