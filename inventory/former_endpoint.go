package inventory

import (
	"net/netip"
	"slices"
)

// EndpointSettings are the fields that say how clients reach the API.
type EndpointSettings struct {
	Endpoint     Endpoint     `json:"endpoint"`
	LoadBalancer LoadBalancer `json:"loadBalancer"`
}

// EndpointSettings returns those of the inventory.
func (c *Cluster) EndpointSettings() EndpointSettings {
	return EndpointSettings{c.Spec.Endpoint, c.Spec.LoadBalancer}
}

// Same reports whether clients see no difference. It does not matter which hosts hold the VIP.
// Nor does an ipv6VIP that only one of them has: apply adds and removes that.
func (e EndpointSettings) Same(other EndpointSettings) bool {
	a, b := e.LoadBalancer, other.LoadBalancer
	return e.Endpoint == other.Endpoint && a.VIP == b.VIP && (a.IPv6VIP == b.IPv6VIP || a.IPv6VIP == "" || b.IPv6VIP == "")
}

// String reads "k8s.example.com:6443 (VIP 192.0.2.10)".
func (e EndpointSettings) String() string {
	switch lb := e.LoadBalancer; {
	case lb.Mode == BalancerLocal:
		return e.Endpoint.Address() + " on each node"
	case lb.IPv6VIP != "":
		return e.Endpoint.Address() + " (VIPs " + lb.VIP + " and " + lb.IPv6VIP + ")"
	case lb.VIP != "" && lb.VIP != e.Endpoint.Host:
		return e.Endpoint.Address() + " (VIP " + lb.VIP + ")"
	}
	return e.Endpoint.Address()
}

// VIPs returns the addresses that keepalived holds: none, the VIP, or that and the ipv6VIP.
func (lb LoadBalancer) VIPs() (all []netip.Addr) {
	for _, text := range []string{lb.VIP, lb.IPv6VIP} {
		if ip, err := netip.ParseAddr(text); err == nil {
			all = append(all, ip)
		}
	}
	return all
}

// VIPsBeyond returns those of its VIPs that other lacks.
func (lb LoadBalancer) VIPsBeyond(other LoadBalancer) []netip.Addr {
	return slices.DeleteFunc(lb.VIPs(), func(ip netip.Addr) bool { return slices.Contains(other.VIPs(), ip) })
}

// WithFormer returns a copy of the inventory for a cluster whose endpoint is being changed.
// Certificates, balancers, firewalls and proxy settings then also serve the former one. nil ends that.
func (c *Cluster) WithFormer(former *EndpointSettings) *Cluster {
	both := *c
	both.former = former
	return &both
}

// Former returns the inventory with its two endpoints exchanged, or nil if it has only one.
func (c *Cluster) Former() *Cluster {
	if c.former == nil {
		return nil
	}
	exchanged := c.WithFormer(new(c.EndpointSettings()))
	exchanged.Spec.Endpoint, exchanged.Spec.LoadBalancer = c.former.Endpoint, c.former.LoadBalancer
	return exchanged
}

// BalancingOn returns the inventory that describes the balancer of h: c, or its Former. A host has
// one HAProxy, so a balancer with a VIP also does the work of a local one. If both endpoints have a
// VIP, the balancers of c hold both.
func (c *Cluster) BalancingOn(h Host) *Cluster {
	switch former := c.Former(); {
	case former == nil, c.Balances(h):
		return c
	case former.Balances(h) && c.Spec.LoadBalancer.VIP == "", former.HasLocalBalancer(h) && !c.BalancesLocally():
		return former
	}
	return c
}
