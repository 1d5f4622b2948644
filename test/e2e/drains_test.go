//go:build e2e

package e2e

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/lab"
)

const shopManifest = `apiVersion: v1
kind: Namespace
metadata: {name: drains}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop, namespace: drains}
spec:
  replicas: 2
  selector: {matchLabels: {app: shop}}
  template:
    metadata: {labels: {app: shop}}
    spec:
      terminationGracePeriodSeconds: 1
      nodeSelector: {kubernetes.io/hostname: w-1}
      containers: [{name: echo, image: "` + echoImage + `"}]
`

const deadWebhookManifest = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: drains}
webhooks:
- name: pods.drains.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: drains}}
  clientConfig: {service: {namespace: drains, name: gone}}
  rules: [{operations: [CREATE], apiGroups: [""], apiVersions: [v1], resources: [pods]}]
`

// drains reboots the only worker under a workload that cannot leave it, or cannot come back.
func drains(t *testing.T) {
	path := writeInventory(t, nil, nil)
	applyManifest(t, "shop", shopManifest)
	t.Cleanup(func() { deleteManifest(t, "shop") })
	kubectl(t, "-n", "drains", "rollout", "status", "deployment/shop", "--timeout=50s")
	boot := shell(t, "w-1", bootID)
	wantInService := func(t *testing.T) {
		t.Helper()
		if nodes := kubectl(t, "get", "nodes"); strings.Contains(nodes, "SchedulingDisabled") {
			t.Error(nodes)
		}
		if ready := kubectl(t, "-n", "drains", "get", "deployment/shop", "-o", "jsonpath={.status.readyReplicas}"); ready != "2" {
			t.Errorf("%q of 2 pods are ready", ready)
		}
	}
	t.Run("a budget that holds", func(t *testing.T) {
		kubectl(t, "-n", "drains", "create", "poddisruptionbudget", "all", "--selector=app=shop", "--min-available=2")
		defer kubectl(t, "-n", "drains", "delete", "poddisruptionbudget", "all")
		kubectl(t, "-n", "drains", "wait", "--for=jsonpath={.status.currentHealthy}=2", "poddisruptionbudget/all", "--timeout=20s")
		wantPrinted(t, ha(t, "reboot", "--plan", path, "w-1"), 2, "warning: PodDisruptionBudget drains/all allows no eviction now")
		r := ha(t, "reboot", "--drain-timeout", "5s", path, "w-1")
		r.want(t, 16, "describe poddisruptionbudget all")
		t.Log(r.stdout, r.stderr)
		wantInService(t)
	})
	t.Run("a dead webhook is named first", func(t *testing.T) {
		applyManifest(t, "hook", deadWebhookManifest)
		defer deleteManifest(t, "hook")
		r := ha(t, "reboot", "--plan", path, "w-1")
		r.want(t, 16, "Deployment drains/shop", "pods.drains.example.com")
		wantSaid(t, r, "kubectl delete validatingwebhookconfiguration drains")
		t.Log(r.took, r.stdout, r.stderr)
	})
	t.Run("a quota is named first", func(t *testing.T) {
		kubectl(t, "-n", "drains", "create", "quota", "pods", "--hard=pods=2")
		kubectl(t, "-n", "drains", "wait", "--for=jsonpath={.status.used.pods}=2", "quota/pods", "--timeout=20s")
		ha(t, "reboot", "--plan", path, "w-1").want(t, 2) // it is only full
		setPodQuota(t, "0")
		r := ha(t, "reboot", path, "w-1")
		r.want(t, 16, "Deployment drains/shop", "exceeded quota: pods")
		t.Log(r.took, r.stdout, r.stderr)
		wantInService(t)
	})
	if now := shell(t, "w-1", bootID); now != boot {
		t.Fatal("w-1 was rebooted")
	}
	t.Run("a quota that comes later stops the run", func(t *testing.T) {
		setPodQuota(t, "2")
		var once sync.Once
		r := haActing(t, func(line string, _ *os.Process) {
			if e := parseEvent(t, line); e.Kind == "started" && e.Phase == "reboot" {
				once.Do(func() {
					setPodQuota(t, "0")
					kubectl(t, "-n", "drains", "delete", "pods", "--all")
				})
			}
		}, "reboot", "-o", "json", path, "w-1")
		wantPrinted(t, r, 16, "Deployment drains/shop has 0 of 2 pods ready", "exceeded quota: pods")
		t.Log(r.took, r.stderr)
		boot = shell(t, "w-1", bootID)
		kubectl(t, "-n", "drains", "delete", "quota", "pods")
		kubectl(t, "-n", "drains", "rollout", "restart", "deployment/shop") // its ReplicaSet backs off for long
		r = ha(t, "reboot", path, "w-1")
		r.want(t, 0)
		t.Log(r.stdout)
		wantInService(t)
		if now := shell(t, "w-1", bootID); now != boot {
			t.Error("w-1 was rebooted again")
		}
	})
}

func setPodQuota(t *testing.T, pods string) {
	t.Helper()
	kubectl(t, "-n", "drains", "patch", "quota/pods", "-p", `{"spec":{"hard":{"pods":"`+pods+`"}}}`)
	kubectl(t, "-n", "drains", "wait", "--for=jsonpath={.status.hard.pods}="+pods, "quota/pods", "--timeout=20s")
}

func withKubeadm(t *testing.T, settings map[string]any) string {
	return writeInventory(t, nil, func(d document) {
		own, _ := d.spec()["kubeadm"].(map[string]any)
		d.spec()["kubeadm"] = fields.Merge(settings, own)
	})
}

// stoppedKubelet changes settings while the worker's kubelet is stopped.
func stoppedKubelet(t *testing.T) {
	proxy := func(period string) string {
		return withKubeadm(t, map[string]any{"kubeProxyConfiguration": map[string]any{"configSyncPeriod": period}})
	}
	apiServer := withKubeadm(t, map[string]any{"clusterConfiguration": map[string]any{"apiServer": map[string]any{
		"extraArgs": []any{map[string]any{"name": "audit-log-maxage", "value": "90"}},
	}}})
	const apiServerPID = "pidof kube-apiserver"
	before := onEach(t, masters, apiServerPID)
	breakOn(t, "w-1", "systemctl stop kubelet", "systemctl start kubelet")
	r := ha(t, "upgrade", "--yes", apiServer)
	r.want(t, 3, "the kubelet of w-1 does not run", "--leave-out w-1")
	t.Log(r.took, r.stderr)
	for master, pid := range onEach(t, masters, apiServerPID) {
		if pid != before[master] {
			t.Errorf("the API server of %s was restarted", master)
		}
	}

	// Once w-1's kube-proxy counts as unavailable, its controller replaces no other.
	err := lab.Await(t.Context(), "w-1 to be not ready", 2*time.Minute, func(ctx context.Context) error {
		_, err := theLab.Exec(ctx, "cp-1", "kubectl", "--kubeconfig=/etc/kubernetes/admin.conf", "wait", "--for=condition=Ready=Unknown", "node/w-1", "--timeout=5s")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	r = ha(t, "upgrade", "--yes", "--leave-out", "w-1", proxy("20m0s"))
	wantPrinted(t, r, 0, "not upgraded: w-1")
	t.Log(r.stdout)
	if updated := kubectl(t, "-n", "kube-system", "get", "daemonset/kube-proxy", "-o", "jsonpath={.status.updatedNumberScheduled}"); updated != "3" {
		t.Errorf("%s kube-proxy pods are updated, want those of the 3 masters", updated)
	}

	shell(t, "w-1", "systemctl start kubelet")
	ha(t, "upgrade", "--yes", proxy("0s")).want(t, 0) // kubeadm's default
	awaitFaultless(t, writeInventory(t, nil, nil), time.Minute)
}
