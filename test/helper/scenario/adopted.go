package scenario

import (
	"context"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/adopt"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// ForeignFiles are what the API servers of ForeignCluster read, by path.
var ForeignFiles = map[string]string{
	"/etc/kubernetes/enc/enc.yaml":       "kind: EncryptionConfiguration\nresources:\n- {resources: [secrets], providers: [{aescbc: {keys: [{name: a, secret: theirsAAAAAAAAAAAAAAAAAAAAAAAAAA}]}}]}\n",
	"/etc/kubernetes/enc/admission.yaml": "plugins:\n- {name: EventRateLimit, path: /enc/limits.yaml}\n",
	"/etc/kubernetes/enc/limits.yaml":    "limits: []\n",
}

// ForeignCluster returns the inventory of a cluster that kubeadm made, at clusters.OlderVersion.
func ForeignCluster(packages bool) *inventory.Cluster {
	c := AtOlderVersion(WithoutHosts(clusters.Prod(), []string{"lb-1", "lb-2"}))
	c.Spec.Adopted = &inventory.Adoption{Packages: packages}
	c.Spec.LoadBalancer, c.Spec.Network.CNI = inventory.LoadBalancer{Mode: inventory.BalancerExternal}, inventory.CNI{Plugin: inventory.CNINone}
	c.Spec.Kubeadm = inventory.Kubeadm{
		ClusterConfiguration: map[string]any{"apiServer": map[string]any{
			"certSANs": []any{"127.0.0.1", "localhost"},
			"extraArgs": []any{
				map[string]any{"name": "admission-control-config-file", "value": "/enc/admission.yaml"},
				map[string]any{"name": "encryption-provider-config", "value": "/enc/enc.yaml"},
				map[string]any{"name": "oidc-client-id", "value": "kubernetes"},
				map[string]any{"name": "oidc-issuer-url", "value": "https://login.example.com"},
			},
			"extraVolumes": []any{map[string]any{"name": "enc", "hostPath": "/etc/kubernetes/enc", "mountPath": "/enc", "readOnly": true}},
		}},
		KubeletConfiguration: map[string]any{"maxPods": 200},
	}
	return c
}

// ForeignState returns a running ForeignCluster, with nothing in ha-install's directory.
func ForeignState(t *testing.T, c *inventory.Cluster, dir string) *sim.State {
	return BuildState(t, c, func(t *testing.T, w *sim.World) {
		w.Outside = &sim.Outside{}
		for _, ih := range c.ControlPlanes() {
			for path, content := range ForeignFiles {
				w.Host(ih.Name).Put(path, 0o640, content)
			}
		}
		MustApply(t, w, c, dir)
		for _, ih := range c.Nodes() {
			h := w.Host(ih.Name)
			h.Forget(layout.StateDir)
			clear(h.Journals)
			if err := h.ConfigureRuntime("version = 2 # theirs\n"); err != nil {
				t.Fatal(err)
			}
			if c.Spec.Adopted.Packages {
				h.HasKubernetesPackages(c.Spec.Kubernetes.Version)
			}
		}
	})
}

// Adopt runs `ha-install adopt`, or with undo `adopt --undo`. cut may be nil.
func Adopt(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, undo bool, cut *sim.Cut) error {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	s.Operation.Command = "ha-install adopt"
	if undo {
		return adopt.Undo().Run(ctx, s, nil, &phase.Runner{})
	}
	return adopt.Workflow(BackupsIn(w)).Run(ctx, s, nil, &phase.Runner{})
}
