package inventory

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
func (e EndpointSettings) Same(other EndpointSettings) bool {
	return e.Endpoint == other.Endpoint && e.LoadBalancer.VIP == other.LoadBalancer.VIP
}

// String reads "k8s.example.com:6443 (VIP 192.0.2.10)".
func (e EndpointSettings) String() string {
	switch lb := e.LoadBalancer; {
	case lb.Mode == BalancerLocal:
		return e.Endpoint.Address() + " on each node"
	case lb.VIP != "" && lb.VIP != e.Endpoint.Host:
		return e.Endpoint.Address() + " (VIP " + lb.VIP + ")"
	}
	return e.Endpoint.Address()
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
