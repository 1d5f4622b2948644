package kubeadm

import (
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestOurOwnPathsMayBeStated(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Kubeadm.ClusterConfiguration = map[string]any{
		"certificatesDir": templates.PKIDir, "etcd": map[string]any{"local": map[string]any{"dataDir": templates.EtcdDataDir}},
	}
	c.Spec.Kubeadm.KubeletConfiguration = map[string]any{"staticPodPath": templates.KubernetesDir + "/manifests", "containerRuntimeEndpoint": templates.ContainerdSocket}
	if err := Validate(c); err != nil {
		t.Error(err)
	}
	for field, ours := range c.Spec.Kubeadm.KubeletConfiguration {
		if !inventory.IsOwnValue(field, ours) || inventory.IsOwnValue(field, "/other") {
			t.Errorf("the inventory has another %s than %s", field, ours)
		}
	}
}
