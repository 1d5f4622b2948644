package clusters

import (
	"slices"

	"github.com/ha-install/ha-install/inventory"
)

// BalancedOnMasters is c with the balancer on the masters, and no other host for it.
func BalancedOnMasters(c *inventory.Cluster) *inventory.Cluster {
	on := *c
	on.Spec.LoadBalancer.Mode, on.Spec.Endpoint.Port = inventory.BalancerMasters, inventory.DefaultMastersPort
	on.Spec.Hosts = slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(h inventory.Host) bool { return h.Role == inventory.RoleLoadBalancer })
	return &on
}

// The versions that tests upgrade between; the first has a bundle of its own name.
const (
	WantedVersion = "v1.36.3"
	OlderVersion  = "v1.35.4"
)
