package preflight

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/preflight/linkprobe"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// meshHosts is how many hosts all probe each other. Beyond that, a worker probes one master and its two neighbours.
const meshHosts = 12

// checkLinks sends packets that a TCP handshake does not: large ones, flannel's, and some from the VIP.
func checkLinks(ctx context.Context, all []checkedHost, hosts map[string]host.Reader, endpoint []dial) []Finding {
	if len(all) < 2 {
		return nil
	}
	c := all[0].cluster
	var out []Finding
	usable := slices.DeleteFunc(slices.Clone(all), func(s checkedHost) bool { return s.mtu() == 0 || s.foreign() })
	usable = slices.DeleteFunc(usable, func(s checkedHost) bool {
		if !s.facts.Tools["perl"] && s.isNew() {
			const fix = "install perl to have them probed; on RHEL's family, apply installs it and probes them then"
			out = append(out, findingsFor(s.host.Name, CheckMTU, warn("its links were not probed", "perl, which sends the packets", fix))...)
		}
		return !s.facts.Tools["perl"]
	})
	// Packets from a VIP that somebody holds would draw its answers.
	free := len(endpoint) > 0 && !slices.ContainsFunc(endpoint, func(d dial) bool { return d.answer != silent || d.holder != "" }) &&
		!slices.ContainsFunc(all, func(s checkedHost) bool { return s.facts.Has(vip(c)) })
	var links []linkprobe.Link
	for _, pair := range pairsToProbe(usable) {
		links = append(links, link(pair[0], pair[1], free, all), link(pair[1], pair[0], free, all))
	}
	losses, err := linkprobe.Run(ctx, hosts, links)
	if err != nil {
		return append(out, findingsFor("", CheckMTU, warn("some links were not probed: "+brief(err), "raw sockets for root", "check the links by hand"))...)
	}
	return append(out, decideLinks(usable, links, losses)...)
}

func (s checkedHost) mtu() int { return s.facts.MTUs[s.facts.InterfaceOf(internal(s.host))] }

func pairsToProbe(all []checkedHost) (pairs [][2]checkedHost) {
	masters := 0
	for _, s := range all {
		if s.is(inventory.RoleControlPlane) {
			masters++
		}
	}
	for i, a := range all {
		for j := i + 1; j < len(all); j++ {
			b := all[j]
			near := len(all) <= meshHosts || j == i+1 || !a.is(inventory.RoleWorker) && !b.is(inventory.RoleWorker) ||
				a.is(inventory.RoleControlPlane) && (j-i)%masters == 0 || b.is(inventory.RoleControlPlane) && (j-i)%masters == 0
			if near && (a.opt.ListenAlways || a.isNew() || b.isNew()) {
				pairs = append(pairs, [2]checkedHost{a, b})
			}
		}
	}
	return pairs
}

func link(from, to checkedHost, vipFree bool, all []checkedHost) linkprobe.Link {
	c := from.cluster
	l := linkprobe.Link{From: from.host.Name, To: to.host.Name, Address: internal(to.host), MTU: min(from.mtu(), to.mtu())}
	if l.Address.Is6() {
		l.Source = internal(from.host)
	}
	if from.node() && to.node() && !closedForNow(l, all) {
		l.OverlayPort = c.Spec.Network.CNI.OverlayPort()
	}
	if v := vip(c); vipFree && v.IsValid() && c.Balances(from.host) && to.node() && !c.Balances(to.host) && c.Spec.LoadBalancer.Interface == "" {
		l.VIP = v
	}
	return l
}

// closedForNow reports whether a firewall that apply will open stands in the way. Over IPv6 the sender's
// counts too: unlike ARP, neighbour discovery must pass it.
func closedForNow(l linkprobe.Link, all []checkedHost) bool {
	return opensLater(all, l.To) || l.Address.Is6() && opensLater(all, l.From)
}

// decideLinks has one finding for each sender and kind of loss.
func decideLinks(all []checkedHost, links []linkprobe.Link, losses []linkprobe.Loss) (out []Finding) {
	isNew := func(name string) bool {
		return slices.ContainsFunc(all, func(s checkedHost) bool { return s.host.Name == name && s.isNew() })
	}
	for _, s := range all {
		before := len(out)
		for _, kind := range []linkprobe.Kind{linkprobe.Small, linkprobe.Full, linkprobe.Fragmented, linkprobe.Overlay, linkprobe.FromVIP} {
			var to []string
			var example linkprobe.Link
			for _, l := range losses {
				if l.From == s.host.Name && l.Kind == kind && (kind != linkprobe.Small || !closedForNow(l.Link, all)) {
					to, example = append(to, l.To), l.Link
				}
			}
			if len(to) == 0 {
				continue
			}
			report := warn // a running cluster must stay repairable
			if kind != linkprobe.Fragmented && kind != linkprobe.Small && (isNew(s.host.Name) || slices.ContainsFunc(to, isNew)) {
				report = fail
			}
			if kind == linkprobe.Fragmented {
				report = mention
			}
			check, seen, wanted, fix := describeLoss(kind, example, joinUpTo(to, 4))
			if example.Address.Is6() {
				seen = lossOverIPv6 + seen
			}
			out = append(out, aboutLinksTo(s.cluster, to, findingsFor(s.host.Name, check, report(seen, wanted, fix)))...)
		}
		switch i := slices.IndexFunc(links, func(l linkprobe.Link) bool { return l.From == s.host.Name }); {
		case len(out) > before || i < 0:
		case links[i].Address.Is6():
			out = append(out, findingsFor(s.host.Name, checkIPv6, ok("no link loses packets over IPv6"))...)
		default:
			out = append(out, findingsFor(s.host.Name, CheckMTU, ok("%d; no link loses large packets or %s's", s.mtu(), cmp.Or(plugin(s.cluster).Name, "flannel")))...)
		}
	}
	return out
}

func describeLoss(kind linkprobe.Kind, l linkprobe.Link, to string) (check, seen, wanted, fix string) {
	switch kind {
	case linkprobe.Small:
		return checkIPv6, "echo requests do not reach " + to, "a route between all nodes, and ICMPv6: neighbours and MTUs are found with it",
			"check the nodes' IPv6 routes, and allow ICMPv6 in the firewalls and security groups between them"
	case linkprobe.Full:
		return CheckMTU, fmt.Sprintf("packets of %d bytes do not reach %s, but small ones do", l.MTU, to), "the hosts' MTU all the way: else TLS handshakes hang",
			"a switch or tunnel between them has a smaller MTU; raise it, or lower the hosts' to it"
	case linkprobe.Fragmented:
		return CheckMTU, "fragmented packets do not reach " + to, "packets of 2 KB", "nothing needed unless pods send large UDP packets; a firewall between them drops fragments"
	case linkprobe.Overlay:
		return CheckOverlay, fmt.Sprintf("UDP port %d does not reach %s", l.OverlayPort, to), "the pod network's packets between all nodes",
			"open it in the firewalls and security groups between them. VMware's NSX drops 8472: set spec.network.cni.port: 8473 there"
	}
	return CheckEndpoint, fmt.Sprintf("packets from the VIP %s do not reach %s, but those from the host's own address do", l.VIP, to), "a network that lets the balancers use the VIP",
		"the switch or cloud drops unknown addresses: allow the VIP on the balancers' ports (OpenStack: an allowed address pair), or use loadBalancer.mode external"
}
