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
	"github.com/ha-install/ha-install/test/lab"
)

// settings rolls out new kubeadm settings and then reverts them. Clients must notice neither.
func settings(t *testing.T) {
	plain := writeInventory(t, nil, nil)
	const policy = inventory.MasterFilesDir + "/policy.yaml"
	source := filepath.Join(t.TempDir(), "policy.yaml")
	if err := os.WriteFile(source, []byte("apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: Metadata}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	changed := writeInventory(t, nil, func(d document) {
		d.spec()["masterFiles"] = []any{map[string]any{"source": source}}
		own, _ := d.spec()["kubeadm"].(map[string]any)
		d.spec()["kubeadm"] = fields.Merge(map[string]any{
			"clusterConfiguration": map[string]any{"apiServer": map[string]any{
				"certSANs": []any{"api.example.com"},
				"extraArgs": []any{
					map[string]any{"name": "max-requests-inflight", "value": "800"}, map[string]any{"name": "audit-policy-file", "value": policy},
				},
			}},
			"kubeletConfiguration": map[string]any{ // a kubelet cannot simply restart with a new cpuManagerPolicy
				"maxPods": 200, "cpuManagerPolicy": "static", "kubeReserved": map[string]any{"cpu": "200m"},
			},
			"kubeProxyConfiguration": map[string]any{"iptables": map[string]any{"minSyncPeriod": "2s"}},
		}, own)
	})
	awaitFaultless(t, plain, 0)
	ids, nodes := memberIDs(t, masters), append([]string{"w-1"}, masters...)
	kubeconfig := kubeconfigOf(t, plain)
	t.Run("plan shows them", func(t *testing.T) {
		r := ha(t, "plan", changed)
		r.want(t, 2)
		for _, text := range []string{"also for api.example.com", "maxPods", "kube-proxy", policy} {
			if !strings.Contains(r.stdout, text) {
				t.Errorf("plan does not say %q\n%s", text, r.tail())
			}
		}
	})
	for _, turn := range []struct {
		what, inventory string
		has             bool
	}{
		{"new settings", changed, true},
		{"settings taken back", plain, false},
	} {
		t.Run(turn.what, func(t *testing.T) {
			ps := startProbes(t, kubeconfig, asTheyAre)
			r := ha(t, "apply", "--yes", "-o", "json", turn.inventory)
			ps.unnoticed(t, turn.what)
			r.want(t, 0)
			t.Logf("%s: %s", turn.what, r.took.Round(100*time.Millisecond))
			pods := kubectl(t, "get", "nodes", "-o", `jsonpath={range .items[*]}{.metadata.name} kubelet {.status.capacity.pods}{"\n"}{end}`)
			for host, says := range onEach(t, nodes, runningSettings) {
				_, own, _ := strings.Cut(pods, host+" ")
				own, _, _ = strings.Cut(own, "\n")
				says += own
				for _, setting := range []string{"kubelet 200", "kube-proxy 2s", "api 800", "name api.example.com"} {
					ofMaster := strings.HasPrefix(setting, "api") || strings.HasPrefix(setting, "name")
					if want := turn.has && (!ofMaster || host != "w-1"); strings.Contains(says, setting) != want {
						t.Errorf("%s: %q: %v wanted, it says\n%s", host, setting, want, says)
					}
				}
			}
			ha(t, "plan", turn.inventory).want(t, 0)
			nothingLeft(t, turn.inventory)
		})
	}
	if now := memberIDs(t, masters); now != ids {
		t.Errorf("members before:\n%s\nafter:\n%s", ids, now)
	}
	wantRelease(t, lab.DefaultVersion, masters, "w-1")
}

// runningSettings reads the settings from a node's processes instead of its files.
const runningSettings = `set -u
bash -c 'exec 3<>/dev/tcp/127.0.0.1/10249 && printf "GET /configz HTTP/1.0\r\n\r\n" >&3 && cat <&3' | grep -q '"minSyncPeriod":"2s"' && echo kube-proxy 2s
if [ -e /etc/kubernetes/admin.conf ]; then
	for p in /proc/[0-9]*; do
		[ "$(cat $p/comm 2>/dev/null)" = kube-apiserver ] && tr '\0' '\n' <$p/cmdline | sed -n 's/^--max-requests-inflight=/api /p'
	done
	kubectl --kubeconfig /etc/kubernetes/admin.conf --server https://127.0.0.1:6443 --tls-server-name api.example.com get --raw /readyz >/dev/null && echo name api.example.com
fi
exit 0
`
