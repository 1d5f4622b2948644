package inputs

import (
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/netpolicy"
	"github.com/ha-install/ha-install/provision/session"
)

// OpenBundle opens the inventory's bundle and checks its Kubernetes version. It returns
// nil, nil when the software is preinstalled.
func OpenBundle(s *session.Session) (*bundle.Bundle, error) {
	spec := s.Cluster.Spec
	if spec.Software.Source != inventory.SourceBundle {
		return nil, nil
	}
	b, err := bundle.Open(s.Path(spec.Software.Bundle))
	if err != nil {
		return nil, err
	}
	if v := b.Manifest().KubernetesVersion; v != spec.Kubernetes.Version {
		b.Close()
		return nil, fmt.Errorf("the bundle %s holds Kubernetes %s, but the inventory wants %s", spec.Software.Bundle, v, spec.Kubernetes.Version)
	}
	if cni := spec.Network.CNI; cni.NetworkPolicy == inventory.NetworkPolicyEnforce && netpolicy.Image(cni, b) == "" {
		b.Close()
		return nil, inventory.Join(s.Cluster.Issue("spec.network.cni.networkPolicy", "the bundle has no kube-router image to enforce policies", "build the bundle again: make bundle"))
	}
	return b, nil
}
