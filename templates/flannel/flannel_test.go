package flannel

import (
	"slices"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestManifests(t *testing.T) {
	for name, c := range map[string]*inventory.Cluster{"flannel.yaml": clusters.Prod(), "flannel-lab.yaml": clusters.Containers()} {
		t.Run(name, func(t *testing.T) {
			got, err := Manifests(c)
			if err != nil {
				t.Fatal(err)
			}
			golden.Check(t, name, got)
		})
	}
}

func TestHostGWWithoutIPv4GetsItsPublicAddress(t *testing.T) {
	c := clusters.Containers()
	c.Spec.Network.CNI.Backend = inventory.CNIBackendHostGW
	c.Spec.Network.PodCIDR, c.Spec.Network.ServiceCIDR = "2001:db8:1::/56", "2001:db8:2::/112"
	if got := container(c, Image).Args; !slices.Contains(got, "--public-ip=$(HOST_IP)") {
		t.Errorf("flannel exits with %q", got)
	}
}
