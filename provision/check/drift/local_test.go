package drift

import (
	"slices"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// The endpoint of local balancers is also the last of ha-install's own names.
func TestWithLocalBalancersOnlyThePeoplesNameIsTheInventorys(t *testing.T) {
	before := clusters.BalancedLocally(clusters.Prod())
	before.Spec.LoadBalancer.DNSName = "k8s.example.com"
	documents, err := kubeadm.ClusterConfiguration(before, true)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"k8s.example.com"}
	if got := kubeadm.ExtraSANs(before); !slices.Equal(got, want) {
		t.Errorf("an upgrade would add %q", got)
	}
	after := inventory.WithoutHost(clusters.BalancedLocally(clusters.Prod()), "cp-3")
	if got, err := RemovedSANs(after, documents); err != nil || !slices.Equal(got, want) {
		t.Errorf("an upgrade would remove %q: %v", got, err)
	}
}
