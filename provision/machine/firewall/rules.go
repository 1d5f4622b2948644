package firewall

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/templates"
)

// rules are what one host must let pass.
type rules struct {
	trusted []netip.Prefix // to the host, and through it in both directions
	open    []opening
	revoked []netip.Prefix // trusted by earlier releases
	// closes means that our other rules for the private ports go. Otherwise they stay.
	closes  bool
	ipv6    *rules // of a dual-stack node
	ipv6VIP bool   // the ports that are open to anywhere are needed over IPv6 too
}

// opening admits one port, or VRRP.
type opening struct {
	from     netip.Prefix // invalid for anywhere
	protocol string
	port     int
}

const vrrp = "vrrp"

// private reports whether only the inventory's hosts use a port. A Node that the inventory lacks needs the others.
func (o opening) private() bool {
	return o.protocol == "tcp" && slices.Contains([]int{etcdClientPort, etcdPeerPort, templates.ReceivePort, SoftwarePort}, o.port)
}

// lacks reports whether o opens a private port further than the rules do.
func (r rules) lacks(o opening) bool { return o.private() && !slices.Contains(r.open, o) }

// openingsIn finds rules for TCP ports. The pattern's groups are the source and the port.
func openingsIn(text []byte, pattern *regexp.Regexp) (all []opening) {
	for _, match := range pattern.FindAllSubmatch(text, -1) {
		from, err := netip.ParsePrefix(string(match[1]))
		if ip, notSingle := netip.ParseAddr(string(match[1])); notSingle == nil {
			from, err = ip.Prefix(ip.BitLen())
		}
		port, _ := strconv.Atoi(string(match[2])) // the pattern takes only digits
		if err == nil {
			all = append(all, opening{from, "tcp", port})
		}
	}
	return all
}

// rulesFor opens the private ports of a managed firewall to single hosts, because a provider's subnet holds
// other customers. It opens the other ports to the host's own subnet, and to each host outside it.
func rulesFor(c *inventory.Cluster, ih inventory.Host, subnet netip.Prefix) (r rules) {
	open := func(from []inventory.Host, protocol string, ports ...int) {
		for _, peer := range from {
			for _, port := range ports {
				o := opening{subnet, protocol, port}
				if !subnet.Contains(peer.IP()) || protocol == vrrp || o.private() && c.Spec.Firewall == inventory.FirewallManage {
					o.from = netip.PrefixFrom(peer.IP(), peer.IP().BitLen())
				}
				if peer.Name != ih.Name && !slices.Contains(r.open, o) {
					r.open = append(r.open, o)
				}
			}
		}
	}
	if c.Spec.Firewall == inventory.FirewallManage { // optional, so preflight asks it of no other firewall
		open(c.Spec.Hosts, "tcp", SoftwarePort)
	}
	if ih.Role == inventory.RoleControlPlane {
		if slices.ContainsFunc(endpoints(c), (*inventory.Cluster).BalancesLocally) && c.Spec.Firewall == inventory.FirewallManage { // people connect to the masters themselves
			r.open = append(r.open, opening{protocol: "tcp", port: templates.APIServerPort})
		} else {
			open(c.Spec.Hosts, "tcp", templates.APIServerPort)
		}
		open(c.ControlPlanes(), "tcp", etcdClientPort, etcdPeerPort)
		if b := c.Spec.Backup; b.NeedsReceivePort() || b.Schedule != "" && c.Spec.Firewall == inventory.FirewallManage {
			open(c.ControlPlanes(), "tcp", templates.ReceivePort)
		}
	}
	if ih.Role != inventory.RoleLoadBalancer {
		r.trusted, r.revoked = networks(c, c.Spec.Network.Stacks()[0])
		open(c.ControlPlanes(), "tcp", kubeletPort)
		if port := c.Spec.Network.CNI.OverlayPort(); port != 0 {
			open(c.Nodes(), "udp", port)
		}
		open(c.Nodes(), "tcp", netplugin.Of(c).Traits().TCPPorts...)
	}
	for _, e := range endpoints(c) {
		if len(e.Balancers()) == 0 && e.Spec.LoadBalancer.VIP == "" || !slices.ContainsFunc(endpoints(c), func(of *inventory.Cluster) bool { return of.Balances(ih) }) {
			continue
		}
		open(e.Balancers(), vrrp, 0)
		r.ipv6VIP = r.ipv6VIP || e.Spec.LoadBalancer.IPv6VIP != ""
		if o := (opening{protocol: "tcp", port: e.Spec.Endpoint.Port}); !slices.Contains(r.open, o) {
			r.open = append(r.open, o)
		}
	}
	for _, f := range c.Spec.LoadBalancer.Frontends {
		if slices.Contains(inventory.HostNames(c.Targets(f)), ih.Name) {
			open(c.Balancers(), "tcp", f.NodePort())
		}
		if c.Balances(ih) {
			r.open = append(r.open, opening{protocol: "tcp", port: f.Port})
		}
	}
	return r
}

// endpoints returns the inventory, and its Former while the endpoint is being changed.
func endpoints(c *inventory.Cluster) []*inventory.Cluster {
	if former := c.Former(); former != nil {
		return []*inventory.Cluster{c, former}
	}
	return []*inventory.Cluster{c}
}

// networks trusts the service network only for IPVS, which gives the host its addresses. Otherwise
// a Service's address is rewritten before any filter sees it, and a packet from there is a stranger's.
func networks(c *inventory.Cluster, stack inventory.Stack) (trusted, revoked []netip.Prefix) {
	for cidr := range strings.FieldsSeq(stack.PodCIDR + " " + stack.ServiceCIDR) {
		switch network := netip.MustParsePrefix(cidr); {
		case cidr != stack.ServiceCIDR, c.Spec.Kubeadm.KubeProxyConfiguration["mode"] == "ipvs":
			trusted = append(trusted, network)
		case c.Spec.Firewall == inventory.FirewallManage:
			revoked = append(revoked, network)
		}
	}
	return trusted, revoked
}

const (
	etcdClientPort = 2379
	etcdPeerPort   = 2380
	kubeletPort    = 10250
)

// source prints a single address without its length, as the firewalls list it.
func source(p netip.Prefix) string {
	if p.IsSingleIP() {
		return p.Addr().String()
	}
	return p.String()
}
