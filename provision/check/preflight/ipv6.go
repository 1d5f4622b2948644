package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/preflight/linkprobe"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

const (
	ipv6Forwarding = "net/ipv6/conf/all/forwarding"
	// ipv6OffForNewLinks decides for the pods' bridge and flannel's tunnel.
	ipv6OffForNewLinks = "net/ipv6/conf/default/disable_ipv6"
	minIPv6MTU         = 1280
	// lossOverIPv6 begins what a link has lost in that family.
	lossOverIPv6 = "over IPv6, "
)

func (s checkedHost) ipv6() netip.Addr { return s.host.IPOf(inventory.IPv6) }

// decideIPv6 checks a node whose pods have IPv6 addresses.
func decideIPv6(s checkedHost) []verdict {
	if !s.cluster.Spec.Network.HasIPv6() {
		return nil
	}
	if changed := changedIPv6Address(s); changed != nil {
		return changed
	}
	if s.facts.Sysctls[ipv6Forwarding] == "" {
		return fail("the kernel has no IPv6", "IPv6, as the cluster has IPv6 networks", "remove ipv6.disable=1 from the kernel's command line, and reboot")
	}
	if out := slices.Concat(ipv6Settings(s), ipv6Link(s), routeToServices(s)); len(out) > 0 {
		return out
	}
	seen := "enabled"
	if s.ipv6().IsValid() {
		seen = fmt.Sprintf("%s on %s", s.ipv6(), s.facts.InterfaceOf(s.ipv6()))
	}
	if len(s.facts.Advertised) > 0 {
		seen += "; router advertisements stay on for " + strings.Join(s.facts.Advertised, ", ")
	}
	return ok("%s", seen)
}

// changedIPv6Address refuses a node whose kubelet has another IPv6 address, or none.
func changedIPv6Address(s checkedHost) []verdict {
	was := s.facts.NodeIPv6
	switch {
	case !s.facts.NodeIP.Is4() || was == s.ipv6() || !s.ours() || s.cluster.IsAdopted() || slices.Contains(s.opt.Replaced, s.host.Name):
		return nil
	case !was.IsValid() && s.opt.AddsIPv6:
		return nil
	case !was.IsValid():
		return fail("it joined the cluster without IPv6", "the address families that the cluster has",
			"run ha-install migrate network INVENTORY, which adds IPv6; or remove spec.network.ipv6 and each ipv6Address")
	}
	return newAddress(was, s.ipv6())
}

func ipv6Settings(s checkedHost) (out []verdict) {
	if s.facts.Sysctls[ipv6OffForNewLinks] == "1" {
		out = s.refuseIfNew("IPv6 is disabled for new interfaces", "IPv6 on the pods' interfaces",
			"run there: sysctl -w net.ipv6.conf.all.disable_ipv6=0 net.ipv6.conf.default.disable_ipv6=0")
	}
	if s.facts.Sysctls[ipv6Forwarding] != "1" && !s.facts.SysctlWritable[ipv6Forwarding] {
		out = append(out, fail("net.ipv6.conf.all.forwarding is 0 and cannot be set", "1", "set it from outside the host (in the container manager), then try again")...)
	}
	return append(out, ipv6SysctlFiles(s)...)
}

func ipv6SysctlFiles(s checkedHost) (out []verdict) {
	for _, line := range s.facts.IPv6SysctlFiles {
		off := strings.HasPrefix(line.Value, "0")
		if disables := strings.HasSuffix(line.Key, "disable_ipv6"); disables && !off || !disables && off && loadedAfterOurs(line.File) {
			out = append(out, s.refuseIfNew(fmt.Sprintf("%s sets %s to %s", line.File, line.Key, line.Value),
				"IPv6 and its forwarding, also after a reboot: pods need them", "delete that line")...)
		}
	}
	return out
}

func ipv6Link(s checkedHost) []verdict {
	if !s.ipv6().IsValid() { // an adopted Node may have none
		return nil
	}
	link, first := s.facts.InterfaceOf(s.ipv6()), s.facts.InterfaceOf(internal(s.host))
	switch mtu := s.facts.MTUs[link]; {
	case link == "" && s.ipv6() == internal(s.host): // the InternalAddress check reports it
	case link == "":
		own := []string{}
		for _, have := range s.facts.Addresses {
			if a := have.Prefix.Addr(); a.Is6() && a.IsGlobalUnicast() && !isPodLink(have.Interface) {
				own = append(own, a.String())
			}
		}
		if len(own) == 0 {
			return fail(s.ipv6().String()+" is on no interface; the host has no IPv6 address that others can reach", "an address of the host itself", "give the host that address, also after a reboot")
		}
		return fail(s.ipv6().String()+" is on no interface; the host has "+joinUpTo(own, 5), "an address of the host itself", "set ipv6Address to one of them")
	case flannel(s.cluster) && first != "" && link != first:
		return fail(fmt.Sprintf("%s is on %s, but %s is on %s", s.ipv6(), link, internal(s.host), first), "both on one interface: flannel does not start otherwise",
			"set ipv6Address to an address of "+first)
	case flannel(s.cluster) && vxlan(s.cluster) && mtu > 0 && mtu < minIPv6MTU+templates.VXLANOverIPv6:
		return s.refuseIfNew(fmt.Sprintf("%s has an MTU of %d", link, mtu), fmt.Sprintf("%d or more: IPv6 needs %d inside flannel's tunnel", minIPv6MTU+templates.VXLANOverIPv6, minIPv6MTU),
			"raise it, or set spec.network.cni.backend: host-gw when all nodes are on one layer-2 network")
	}
	return nil
}

// routeToServices asks for any route that covers them. The kernel looks for one before kube-proxy's rules
// see a packet of the host, such as an API server's call of a webhook.
func routeToServices(s checkedHost) []verdict {
	services, _ := netip.ParsePrefix(s.cluster.Spec.Network.ServiceCIDR) // validated
	covers := func(r hostfacts.Address) bool { return r.Prefix.Contains(services.Addr()) }
	if !services.Addr().Is6() || len(s.facts.Routes) == 0 || slices.ContainsFunc(s.facts.Routes, covers) { // without ip(8), no route is known
		return nil
	}
	return s.refuseIfNew("no route leads to the service network "+services.String(), "an IPv6 default route: without one, the host reaches no Service",
		fmt.Sprintf("add one, also after a reboot. Without a router, this will do: ip route add %s dev %s", services, s.facts.InterfaceOf(s.ipv6())))
}

// checkIPv6Links is checkLinks for the nodes' IPv6 addresses.
func checkIPv6Links(ctx context.Context, all []checkedHost, hosts map[string]host.Reader) []Finding {
	usable := slices.DeleteFunc(slices.Clone(all), func(s checkedHost) bool {
		return s.host.IPv6Address == "" || s.ipv6MTU() == 0 || s.foreign() || !s.facts.Tools["perl"] // other checks tell of these
	})
	var links []linkprobe.Link
	for _, pair := range pairsToProbe(usable) {
		links = append(links, ipv6LinkBetween(pair[0], pair[1], all), ipv6LinkBetween(pair[1], pair[0], all))
	}
	losses, err := linkprobe.Run(ctx, hosts, links)
	if err != nil {
		return findingsFor("", checkIPv6, warn("some links were not probed over IPv6: "+brief(err), "raw sockets for root, and addresses that are no duplicates", "check the links by hand"))
	}
	return decideLinks(usable, links, losses)
}

func (s checkedHost) ipv6MTU() int { return s.facts.MTUs[s.facts.InterfaceOf(s.ipv6())] }

func ipv6LinkBetween(from, to checkedHost, all []checkedHost) linkprobe.Link {
	l := linkprobe.Link{From: from.host.Name, To: to.host.Name, Source: from.ipv6(), Address: to.ipv6(), MTU: min(from.ipv6MTU(), to.ipv6MTU())}
	// Cilium tunnels both families over IPv4.
	if flannel(from.cluster) && !closedForNow(l, all) {
		l.OverlayPort = from.cluster.Spec.Network.CNI.OverlayPort()
	}
	return l
}

// HindersIPv6 reports whether the finding speaks against adding these networks to a running cluster,
// although it may be only a warning there.
func (f Finding) HindersIPv6(n inventory.IPv6Networks) bool {
	about := f.Check == checkIPv6 || strings.HasPrefix(f.Seen, lossOverIPv6) || strings.Contains(f.Seen, n.PodCIDR) || strings.Contains(f.Seen, n.ServiceCIDR)
	return about && f.Severity != OK && !f.Ignored && !f.optional
}
