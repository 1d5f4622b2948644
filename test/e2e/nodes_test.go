//go:build e2e

package e2e

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/templates"
)

// withoutWorker is the base inventory, but for w-1.
func withoutWorker(t *testing.T) string {
	return writeInventory(t, slices.DeleteFunc(slices.Clone(baseHosts), func(h string) bool { return h == "w-1" }), nil)
}

// startKeeper runs a pod on w-1 that no controller would replace. The returned check wants the same
// pod, ready, with an address of the Node's subnet.
func startKeeper(t *testing.T) (check func()) {
	kubectl(t, "run", "keeper", "--image", echoImage, "--overrides", `{"spec":{"nodeName":"w-1","tolerations":[{"operator":"Exists"}]}}`)
	t.Cleanup(func() { kubectl(t, "delete", "pod", "keeper", "--now", "--ignore-not-found", "--wait=false") })
	kubectl(t, "wait", "--for=condition=Ready", "pod/keeper", "--timeout=60s")
	uid := kubectl(t, "get", "pod", "keeper", "-o", "jsonpath={.metadata.uid}")
	return func() {
		t.Helper()
		subnet := strings.TrimSuffix(kubectl(t, "get", "node", "w-1", "-o", "jsonpath={.spec.podCIDR}"), "0/24")
		var got string
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Second) {
			got = kubectl(t, "get", "pod", "keeper", "-o", "jsonpath={.metadata.uid} {.status.containerStatuses[0].ready} {.status.podIP}")
			if strings.HasPrefix(got, uid+" true "+subnet) {
				return
			}
		}
		t.Errorf("the tenant's pod is %q, want %s, ready, in %s0/24", got, uid, subnet)
	}
}

// applyRepairs wants apply to run the phases, and the next one to find nothing.
func applyRepairs(t *testing.T, path string, phases ...string) {
	t.Helper()
	began := time.Now()
	r := ha(t, "apply", "--yes", "-o", "json", path)
	r.want(t, 0)
	t.Logf("apply changed %d steps in %s", r.changed(t), time.Since(began).Round(time.Second))
	for _, phase := range phases {
		if !slices.ContainsFunc(r.events(t), func(e event) bool { return e.Kind == "finished" && e.Host+": "+e.Phase == phase }) {
			t.Errorf("apply did not run %q\n%s", phase, r.tail())
		}
	}
	if n := ha(t, "apply", "-o", "json", path).changed(t); n != 0 {
		t.Errorf("one more apply changed %d steps", n)
	}
}

// repairIfFailed keeps a part that ends early from leaving its damage to the next one.
func repairIfFailed(t *testing.T, path string) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("apply after the failure: exit %d", ha(t, "apply", "--yes", path).code)
		}
	})
}

func wantMarked(t *testing.T, master string) {
	t.Helper()
	if got := kubectl(t, "get", "node", master, "-o", "jsonpath={.metadata.labels} {.spec.taints}"); strings.Count(got, "node-role.kubernetes.io/control-plane") != 2 {
		t.Errorf("%s lacks its role or taint: %s", master, got)
	}
}

// deletedNodes has apply repair Nodes that were deleted, and those that then registered again.
func deletedNodes(t *testing.T) {
	path := writeInventory(t, nil, nil)
	repairIfFailed(t, path)
	t.Run("deleted", func(t *testing.T) {
		kubectl(t, "delete", "node", "cp-2", "w-1")
		applyRepairs(t, path, "cp-2: repair-node", "w-1: repair-node", "cp-2: repair-network", "w-1: repair-network")
		wantMarked(t, "cp-2")
	})
	t.Run("registered again", func(t *testing.T) {
		keeper := startKeeper(t)
		kubectl(t, "delete", "node", "cp-3", "w-1")
		onEach(t, []string{"cp-3", "w-1"}, "systemctl restart kubelet")
		for _, name := range []string{"cp-3", "w-1"} { // with several names, kubectl does not wait
			kubectl(t, "wait", "--for=create", "node/"+name, "--timeout=60s")
		}
		applyRepairs(t, path, "cp-3: repair-node", "cp-3: repair-network", "w-1: repair-network")
		wantMarked(t, "cp-3")
		keeper()
	})
	awaitFaultless(t, path, time.Minute)
}

// unlistedWorker checks that a rotation refuses to cut off a worker.
func unlistedWorker(t *testing.T) {
	path := withoutWorker(t)
	for _, flag := range []string{"--plan", "--yes"} {
		ha(t, "certs", "rotate-ca", flag, path).want(t, 3, "Nodes that the inventory lacks: w-1 (198.51.100.31)", "kubectl delete node w-1")
	}
	shell(t, "cp-1", "test ! -e /etc/kubernetes/pki/both-cas.crt")
}

// workerLeftBehind replaces the CAs while w-1 has no Node, and has apply bring it back.
func workerLeftBehind(t *testing.T) {
	all, without := writeInventory(t, nil, nil), withoutWorker(t)
	repairIfFailed(t, all)
	pinned := withToken(t, kubeconfigOf(t, all), kubectl(t, "create", "token", "default"))
	kubectl(t, "delete", "node", "w-1")
	ha(t, "certs", "rotate-ca", without).want(t, 0)
	if got := whoAmI(t, pinned); !strings.Contains(got, "serviceaccount") {
		t.Errorf("a client that pins the old CA, before the finish: %s", got)
	}
	ha(t, "certs", "rotate-ca", "--finish", "--ignore-old-pods", without).want(t, 0)
	if got := whoAmI(t, pinned); !strings.Contains(got, "unknown authority") {
		t.Errorf("a client that pins the old CA, after the finish: %s", got)
	}
	ha(t, "preflight", all).want(t, 0)
	applyRepairs(t, all, "w-1: current-ca")
	awaitFaultless(t, all, time.Minute)
}

// restoreLooksAtNodes refuses another key and an unlisted newcomer, then restores a backup that
// lacks two Nodes.
func restoreLooksAtNodes(t *testing.T) {
	path, store := writeInventory(t, nil, nil), t.TempDir()
	repairIfFailed(t, path)
	kubectl(t, "create", "secret", "generic", "sealed", "--from-literal=word=openly")
	t.Cleanup(func() { kubectl(t, "delete", "secret", "sealed") })
	kubectl(t, "delete", "node", "cp-3", "w-1")
	r := ha(t, "backup", "create", "-o", "json", "--directory", store, path)
	r.want(t, 0)
	restore := []string{"restore", "--confirm", clusterName, "--backup-directory", store, "--from", filepath.Base(backedUp(t, r).Path)}
	applyRepairs(t, path)

	ha(t, append(restore, withoutWorker(t))...).want(t, 3, "Nodes that the inventory lacks: w-1", "joined after the backup")
	t.Run("another key", func(t *testing.T) {
		const file = templates.EncryptionConfigPath
		breakOn(t, "cp-2", "cp -p "+file+` /root/key && sed -i "s|secret: .*|secret: $(head -c 32 /dev/urandom | base64)|" `+file, "cat /root/key >"+file+" && rm /root/key")
		ha(t, append(restore, path)...).want(t, 3, "encrypted with another key than that on cp-2\n", "do not decrypt")
	})
	ha(t, append(restore, path)...).want(t, 0)
	wantMarked(t, "cp-3")
	applyRepairs(t, path)
	awaitFaultless(t, path, time.Minute)
}
