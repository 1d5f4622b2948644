package firewall

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestLocalBalancersOpenOnlyTheAPIServers(t *testing.T) {
	subnet := netip.MustParsePrefix("198.51.100.0/24")
	for mode, from := range map[inventory.FirewallMode]netip.Prefix{inventory.FirewallManage: {}, "": subnet} {
		c := clusters.BalancedLocally(clusters.Prod())
		c.Spec.Firewall = mode
		for _, ih := range c.Nodes() {
			open := rulesFor(c, ih, subnet).open
			if slices.Contains(open, opening{from, "tcp", 6443}) != (ih.Role == inventory.RoleControlPlane) ||
				slices.ContainsFunc(open, func(o opening) bool { return o.protocol == vrrp || o.port == c.Spec.Endpoint.Port }) {
				t.Errorf("firewall %q: %s opens %v", mode, ih.Name, open)
			}
		}
	}
}
