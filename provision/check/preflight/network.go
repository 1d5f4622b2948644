package preflight

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/machine/hostfacts"
)

func decideInternalAddress(s checkedHost) []verdict {
	a := internal(s.host)
	if !a.IsValid() {
		return fail("no internal address in the inventory", "an IP address of the host", "set internalAddress")
	}
	if name := s.facts.InterfaceOf(a); name != "" {
		if was := s.facts.NodeIP; was.IsValid() && was != a && s.ours() && !slices.Contains(s.opt.Replaced, s.host.Name) {
			return newAddress(was, a)
		}
		return ok("%s on %s", a, name)
	}
	var own []string
	for _, have := range s.facts.Addresses {
		if addr := have.Prefix.Addr(); !addr.IsLoopback() && !addr.IsLinkLocalUnicast() {
			own = append(own, addr.String())
		}
	}
	return fail(a.String()+" is on no interface; the host has "+joinUpTo(own, 5), "an address of the host itself",
		"set internalAddress to one of them")
}

// newAddress refuses a node whose address has changed since it joined. Its certificates and its etcd member have the old one.
func newAddress(was, is netip.Addr) []verdict {
	return fail(fmt.Sprintf("it joined the cluster as %s, and the inventory says %s", was, is), "an address that does not change",
		"give it "+was.String()+" again, with a DHCP reservation, or run ha-install migrate addresses INVENTORY")
}

// decideVIPSubnet checks that the VIP is in a subnet of keepalived's interface.
// Otherwise clients cannot reach it.
func decideVIPSubnet(s checkedHost) []verdict {
	second, _ := netip.ParseAddr(s.cluster.Spec.LoadBalancer.IPv6VIP) // invalid if there is none
	return append(vipSubnet(s, vip(s.cluster)), vipSubnet(s, second)...)
}

func vipSubnet(s checkedHost, v netip.Addr) []verdict {
	if !s.cluster.Balances(s.host) || !v.IsValid() {
		return nil
	}
	name := s.cluster.Spec.LoadBalancer.Interface
	if name == "" {
		name = s.facts.InterfaceOf(internal(s.host))
	}
	if name == "" {
		return nil // the InternalAddress check reports it
	}
	var subnets []string
	for _, a := range s.facts.Addresses {
		// The VIP itself, when it is here already, proves nothing: it is a /32.
		if a.Interface != name || a.Prefix.Addr() == v {
			continue
		}
		if a.Prefix.Contains(v) {
			if far := routedPeers(s); len(far) > 0 {
				return fail("no subnet of this host holds the internal address of "+joinUpTo(far, 5), "balancers on one link: keepalived ignores adverts that were routed",
					"give them internal addresses of one subnet")
			}
			return ok("%s is in %s of %s", v, a.Prefix.Masked(), name)
		}
		if a.Prefix.Addr().Is4() == v.Is4() && !a.Prefix.Addr().IsLinkLocalUnicast() {
			subnets = append(subnets, a.Prefix.Masked().String())
		}
	}
	if len(subnets) == 0 {
		return fail("no address of its family on "+name, v.String()+" in a subnet of the interface",
			"set loadBalancer.interface to the link that the VIP belongs to")
	}
	return fail(fmt.Sprintf("%s holds %s", name, strings.Join(subnets, ", ")), v.String()+" in a subnet of the interface",
		"choose a VIP from the balancers' subnet, or set loadBalancer.interface")
}

// routedPeers returns the balancers that this host reaches only through a router.
func routedPeers(s checkedHost) []string {
	var far []string
	for _, peer := range s.cluster.Balancers() {
		a := internal(peer)
		near := slices.ContainsFunc(s.facts.Addresses, func(own hostfacts.Address) bool { return own.Prefix.Contains(a) })
		if a.IsValid() && !near {
			far = append(far, fmt.Sprintf("%s (%s)", peer.Name, a))
		}
	}
	return far
}

// ownProcesses hold the ports on a host that belongs to this cluster; the
// kernel cuts names at 15 bytes.
var ownProcesses = []string{"kube-apiserver", "etcd", "kubelet", "kube-controller", "kube-controller-manager", "kube-scheduler", "haproxy", "cilium-agent"}

func decidePorts(s checkedHost) []verdict {
	wanted := portsOf(s.cluster, s.host)
	if s.node() {
		wanted = append(wanted, plugin(s.cluster).TCPPorts...)
	}
	var taken []string
	for _, port := range wanted {
		if l, found := s.listener(port); found {
			taken = append(taken, fmt.Sprintf("%d by %s", port, cmp.Or(l.Process, "an unknown process")))
		}
	}
	if len(taken) > 0 {
		return fail("taken: "+strings.Join(taken, ", "), "free ports", "stop what listens there, or use another host")
	}
	return ok("free or our own: %s", strings.Trim(fmt.Sprint(wanted), "[]"))
}

// listener finds a foreign process that listens on the port.
func (s checkedHost) listener(port int) (hostfacts.Listener, bool) {
	for _, l := range s.facts.Listeners {
		name, _, _ := strings.Cut(l.Process, " (pid ")
		if l.Port == port && !(s.ours() && (name == "" || slices.Contains(ownProcesses, name))) {
			return l, true
		}
	}
	return hostfacts.Listener{}, false
}

func decideEndpointName(s checkedHost) []verdict {
	name := endpointName(s.cluster)
	if name == "" || !s.facts.ResolvedAsked || !s.node() {
		return nil
	}
	got := make([]string, 0, len(s.facts.Resolved))
	for _, a := range s.facts.Resolved {
		got = append(got, a.String())
	}
	v, former := vip(s.cluster), s.cluster.Former()
	fix, forgotten := s.resolveRemedy(), forgottenEndpointName(s)
	switch {
	case len(got) == 0 && v.IsValid():
		return fail(name+" does not resolve", v.String(), fix)
	case len(got) == 0:
		return fail(name+" does not resolve", "the balancer's address", fix)
	case former != nil && former.Spec.Endpoint.Host == name: // its record can move only after the new balancer runs
	case managed(s.cluster) && v.IsValid() && !slices.ContainsFunc(s.facts.Resolved, func(a netip.Addr) bool { return a.Unmap() == v }):
		return fail(name+" resolves to "+strings.Join(got, ", "), v.String()+", the VIP", fix)
	case forgotten != nil:
		return forgotten
	}
	return ok("%s resolves to %s", name, strings.Join(got, ", "))
}

func forgottenEndpointName(s checkedHost) []verdict {
	if !s.facts.HostsRewritten || !s.facts.NameInHosts {
		return nil
	}
	seen := endpointName(s.cluster) + " is in /etc/hosts, which cloud-init rewrites at each boot"
	return warn(seen, "a name that also resolves after a reboot", s.resolveRemedy())
}

func (s checkedHost) resolveRemedy() string {
	return "add it to DNS, or to /etc/hosts of every host" + s.alsoInTemplate()
}

// alsoInTemplate extends advice about /etc/hosts where an edit of that file would not last.
func (s checkedHost) alsoInTemplate() string {
	if !s.facts.HostsRewritten {
		return ""
	}
	return ", and to cloud-init's template /etc/cloud/templates/hosts.*.tmpl"
}
