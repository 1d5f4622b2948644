package inventory

import "slices"

func HostNames(hosts []Host) []string {
	var names []string
	for _, h := range hosts {
		names = append(names, h.Name)
	}
	return names
}

// NotIn returns the hosts that c does not list.
func NotIn(c *Cluster, hosts []Host) []Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih Host) bool {
		_, there := c.HostByName(ih.Name)
		return there
	})
}

// WithoutHost returns a copy of the inventory without the named host.
func WithoutHost(c *Cluster, name string) *Cluster {
	less := *c
	less.Spec.Hosts = nil
	for _, h := range c.Spec.Hosts {
		if h.Name != name {
			less.Spec.Hosts = append(less.Spec.Hosts, h)
		}
	}
	return &less
}

func DedicatedBalancers(hosts []Host) []Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return h.Role != RoleLoadBalancer })
}
