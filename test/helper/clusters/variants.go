package clusters

import (
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
)

// BalancedOnMasters is like OnMasters, but returns a copy and keeps the order of the hosts.
func BalancedOnMasters(c *inventory.Cluster) *inventory.Cluster {
	on := *c
	on.Spec.LoadBalancer.Mode, on.Spec.Endpoint.Port = inventory.BalancerMasters, inventory.DefaultMastersPort
	on.Spec.Hosts = slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(h inventory.Host) bool { return h.Role == inventory.RoleLoadBalancer })
	return &on
}

// BalancedLocally returns a copy with a balancer on each node, and without balancer hosts.
func BalancedLocally(c *inventory.Cluster) *inventory.Cluster {
	local := BalancedOnMasters(c)
	local.Spec.LoadBalancer = inventory.LoadBalancer{Mode: inventory.BalancerLocal}
	local.Spec.Endpoint = inventory.Endpoint{Host: inventory.LocalEndpointHost, Port: inventory.DefaultLocalPort}
	return local
}

// DualStack returns a copy with IPv6 networks. Each node's IPv6 address ends with the digits of its IPv4 address.
func DualStack(c *inventory.Cluster) *inventory.Cluster {
	dual := *c
	dual.Spec.Network.IPv6 = inventory.IPv6Networks{PodCIDR: "2001:db8:1::/56", ServiceCIDR: "2001:db8:2::/112"}
	dual.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	for i, h := range dual.Spec.Hosts {
		if h.Role != inventory.RoleLoadBalancer {
			dual.Spec.Hosts[i].IPv6Address = fmt.Sprint("2001:db8::", h.IP().As4()[3])
		}
	}
	return &dual
}

// OnlyIPv6 returns a copy of c without IPv4.
func OnlyIPv6(c *inventory.Cluster) *inventory.Cluster {
	six := *c
	six.Spec.Network.PodCIDR, six.Spec.Network.ServiceCIDR = "2001:db8:1::/56", "2001:db8:2::/112"
	if six.Spec.Endpoint.Host = "2001:db8::10"; c.Spec.LoadBalancer.VIP != "" {
		six.Spec.LoadBalancer.VIP = six.Spec.Endpoint.Host
	}
	six.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	for i, h := range six.Spec.Hosts {
		address := fmt.Sprint("2001:db8::", h.IP().As4()[3])
		six.Spec.Hosts[i].Address, six.Spec.Hosts[i].InternalAddress = address, address
	}
	return &six
}

// The versions that tests upgrade between.
const (
	WantedVersion = "v1.36.3"
	OlderVersion  = "v1.35.4"
)

// InZones returns a copy whose hosts have these zones, in their order.
func InZones(c *inventory.Cluster, zones ...string) *inventory.Cluster {
	zoned := *c
	zoned.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	for i, zone := range zones {
		zoned.Spec.Hosts[i].Zone = zone
	}
	return &zoned
}
