package preflight

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// podLinks are the beginnings of the names of interfaces that hold the cluster's own addresses.
var podLinks = slices.Concat([]string{"cni", "flannel", "kube-", "tunl", "veth", "lxc", "nodelocaldns"}, otherPodLinks)

func isPodLink(name string) bool {
	return slices.ContainsFunc(podLinks, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// decideOverlap finds real machines inside the pod or service network. The cluster would take
// their addresses, and a firewall that trusts the pods would trust them.
func decideOverlap(s checkedHost) (out []verdict) {
	for _, n := range s.cluster.Spec.Network.Stacks() {
		out = slices.Concat(out, overlapWith(s, n.PodCIDR, n.Path+".podCIDR"), overlapWith(s, n.ServiceCIDR, n.Path+".serviceCIDR"))
	}
	return out
}

func overlapWith(s checkedHost, cidr, field string) []verdict {
	network, err := netip.ParsePrefix(cidr)
	pods := strings.HasSuffix(field, ".podCIDR")
	if err != nil || pods && !flannel(s.cluster) && s.ours() { // other pod networks may use the host's own links
		return nil
	}
	wanted, fix := "no other use of "+cidr, "choose another "+field
	if isNew := s.opt.AddsIPv6 && network.Addr().Is6(); !isNew && (s.ours() || s.opt.CAFingerprint != "") {
		fix = "renumber that network: a cluster keeps its " + field
	}
	for _, a := range s.facts.Addresses {
		if a.Prefix.Overlaps(network) && !isPodLink(a.Interface) {
			return s.refuseIfNew(fmt.Sprintf("%s on %s overlaps %s", a.Prefix, a.Interface, cidr), wanted, fix)
		}
	}
	if i := slices.IndexFunc(s.facts.NameServers, network.Contains); i >= 0 {
		return s.refuseIfNew(fmt.Sprintf("the name server %s is in %s", s.facts.NameServers[i], cidr), wanted, fix)
	}
	for _, r := range s.facts.Routes {
		// A wider route is only a way out. A node of the cluster has routes to the other nodes' pods.
		if r.Prefix.Bits() >= network.Bits() && r.Prefix.Overlaps(network) && !isPodLink(r.Interface) && (!pods || !s.ours()) {
			return mention(fmt.Sprintf("the route to %s on %s is in %s", r.Prefix, r.Interface, cidr), wanted, "nothing needed if no machine is there; else "+fix)
		}
	}
	return nil
}
