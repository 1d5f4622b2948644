//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/fields"
)

// withAPIServerFlag writes the base inventory with one more flag for the API servers.
func withAPIServerFlag(t *testing.T, name, value string) string {
	t.Helper()
	return withAPIServerEntry(t, "extraArgs", map[string]any{"name": name, "value": value})
}

// withAPIServerEntry writes an inventory with an entry in one of the API server's lists.
func withAPIServerEntry(t *testing.T, list string, entry map[string]any) string {
	t.Helper()
	return writeInventory(t, nil, func(d document) {
		own, _ := d.spec()["kubeadm"].(map[string]any)
		d.spec()["kubeadm"] = fields.Merge(map[string]any{"clusterConfiguration": map[string]any{"apiServer": map[string]any{
			list: []any{entry},
		}}}, own)
	})
}

// wantRunningFlag reads a flag from each API server's process. An empty value means that it has none.
func wantRunningFlag(t *testing.T, name, value string) {
	t.Helper()
	for host, is := range onEach(t, masters, `tr '\0' '\n' </proc/$(pgrep -x kube-apiserver)/cmdline | sed -n 's/^--`+name+`=//p'`) {
		if strings.TrimSpace(is) != value {
			t.Errorf("%s runs with --%s=%q, want %q", host, name, is, value)
		}
	}
}

const deadPodWebhook = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: no-mirror-pods}
webhooks:
- name: no-mirror-pods.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  clientConfig: {service: {namespace: default, name: gone}}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
`

// rejectAllPods installs a pod webhook that fails closed and has no Service, until the test ends.
func rejectAllPods(t *testing.T, inventory string) {
	t.Helper()
	shell(t, "cp-1", "kubectl --kubeconfig /etc/kubernetes/admin.conf apply -f - <<'EOF'\n"+deadPodWebhook+"EOF\n")
	t.Cleanup(func() {
		kubectl(t, "delete", "validatingwebhookconfiguration", "no-mirror-pods")
		awaitFaultless(t, inventory, 3*time.Minute)
	})
}

// withoutMirrorPods renews all certificates while admission rejects every new pod. One master has
// a certificate and a kubeconfig that a full disk left empty.
func withoutMirrorPods(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, time.Minute)
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	rejectAllPods(t, path)
	shell(t, "cp-2", ": >/etc/kubernetes/pki/apiserver-kubelet-client.crt; : >/etc/kubernetes/scheduler.conf")
	r := ha(t, "certs", "renew", "--all", "--yes", path)
	ps.unnoticed(t, "a renewal without mirror pods")
	r.want(t, 0)
	t.Logf("certs renew --all: %s", r.took.Round(100*time.Millisecond))
	if pods := kubectl(t, "get", "pods", "--namespace", "kube-system", "--selector", "tier=control-plane", "--output", "name"); strings.Contains(pods, "pod/") {
		t.Errorf("admission let mirror pods through, so this proves nothing:\n%s", pods)
	}
	shell(t, "cp-2", "test -s /etc/kubernetes/pki/apiserver-kubelet-client.crt && test -s /etc/kubernetes/scheduler.conf")
	ha(t, "apply", "--yes", path).want(t, 0)
}

// strayManifest changes a flag while a master has a copy of a manifest. No master may restart.
func strayManifest(t *testing.T) {
	const manifest, flag = "/etc/kubernetes/manifests/kube-apiserver.yaml", "audit-log-maxage"
	plain, changed := writeInventory(t, nil, nil), withAPIServerFlag(t, flag, "90")
	awaitFaultless(t, plain, time.Minute)
	shell(t, "cp-2", "cp "+manifest+" "+manifest+".bak")
	r := ha(t, "upgrade", "--yes", changed)
	shell(t, "cp-2", "rm "+manifest+".bak")
	r.want(t, 3, "cp-2", manifest+".bak")
	t.Logf("refused after %s: %s", r.took.Round(100*time.Millisecond), r.stderr)
	wantRunningFlag(t, flag, "30")
	// The kubelet may take the copy's removal for that of the pod, and restart it.
	shell(t, "cp-2", "sleep 25")
	awaitFaultless(t, plain, 2*time.Minute)
}

// changedFlag changes a flag, and removes it from the inventory again. plan must show both.
// Admission rejects every new pod meanwhile.
func changedFlag(t *testing.T) {
	const flag = "audit-log-maxage"
	plain, changed := writeInventory(t, nil, nil), withAPIServerFlag(t, flag, "90")
	awaitFaultless(t, plain, time.Minute)
	rejectAllPods(t, plain)
	for _, turn := range []struct{ inventory, value string }{{changed, "90"}, {plain, "30"}} {
		if r := ha(t, "plan", turn.inventory); r.code != 2 || !strings.Contains(r.stdout, flag) {
			t.Errorf("plan does not show the flag that will be %s\n%s", turn.value, r.tail())
		}
		ps := startProbes(t, kubeconfigOf(t, plain), asTheyAre)
		r := ha(t, "upgrade", "--yes", turn.inventory)
		ps.unnoticed(t, "an upgrade to "+turn.value)
		r.want(t, 0)
		t.Logf("upgrade to %s: %s", turn.value, r.took.Round(100*time.Millisecond))
		wantRunningFlag(t, flag, turn.value)
	}
}

// rejectedSetting rolls out a file with which no API server starts. A flag without its file restarts nothing.
func rejectedSetting(t *testing.T) {
	const flag = "audit-webhook-config-file"
	ha(t, "apply", "--yes", withAPIServerFlag(t, flag, "/etc/kubernetes/apiserver/missing.yaml")).want(t, 3, "missing.yaml", "cp-1, cp-2, cp-3")
	source := filepath.Join(t.TempDir(), "broken.yaml")
	if err := os.WriteFile(source, []byte("clusters: [\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	broken := writeInventory(t, nil, func(d document) {
		arg := map[string]any{"name": flag, "value": inventory.MasterFilesDir + "/broken.yaml"}
		own, _ := d.spec()["kubeadm"].(map[string]any)
		d.spec()["masterFiles"] = []any{map[string]any{"source": source}}
		d.spec()["kubeadm"] = fields.Merge(own, map[string]any{
			"clusterConfiguration": map[string]any{"apiServer": map[string]any{"extraArgs": []any{arg}}},
		})
	})
	wantReverted(t, broken, "kube-apiserver keeps crashing", "broken.yaml")
	onEach(t, masters, "test ! -e "+inventory.MasterFilesDir+"/broken.yaml")
	wantRunningFlag(t, flag, "")
}

// missingHostPath rolls out a volume whose directory no master has. The API server never gets to crash.
func missingHostPath(t *testing.T) {
	volume := map[string]any{"name": "own-audit", "hostPath": "/etc/kube-audit", "mountPath": "/etc/kube-audit", "pathType": "Directory"}
	wantReverted(t, withAPIServerEntry(t, "extraVolumes", volume), "kube-apiserver does not start", "/etc/kube-audit is not a directory")
}

// wantReverted upgrades to an inventory that does not work. The run must soon say why, and go back unnoticed.
func wantReverted(t *testing.T, path string, says ...string) {
	t.Helper()
	plain := writeInventory(t, nil, nil)
	awaitFaultless(t, plain, time.Minute)
	ps := startProbes(t, kubeconfigOf(t, plain), asTheyAre)
	r := ha(t, "upgrade", "--yes", path)
	ps.unnoticed(t, "a rejected setting")
	t.Logf("exit %d after %s: %s", r.code, r.took.Round(100*time.Millisecond), r.stderr)
	for _, text := range append(says, "runs with its former settings again") {
		if r.code == 0 || !strings.Contains(r.stderr, text) || r.took > 4*time.Minute {
			t.Errorf("want a quick failure that says %q\n%s", text, r.tail())
		}
	}
	awaitFaultless(t, plain, time.Minute)
	onlyMarksLeft(t, plain)
}
