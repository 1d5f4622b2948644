package inventory

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

const (
	exampleIPv6Pods     = "fd12:3456:789a::/56"
	exampleIPv6Services = "fd12:3456:789a:100::/112"
)

// primaryFamily requires one family of the first networks, the hosts' internal addresses and the VIP.
func (v *validator) primaryFamily() {
	const pods, services = "spec.network.podCIDR", "spec.network.serviceCIDR"
	if v.HasError(pods) || v.HasError(services) {
		return
	}
	n := v.c.Spec.Network
	family, nodes := n.Family(), v.c.Nodes()
	what := "the pod network " + n.PodCIDR
	if n.PodCIDR == "" {
		what = "the service network " + n.ServiceCIDR
	}
	if family == IPv4 && len(nodes) > 0 && !slices.ContainsFunc(nodes, func(h Host) bool { return !h.IP().Is6() }) {
		v.err(services, "the nodes have IPv6 addresses, but "+what+" is IPv4",
			"for IPv6 only, set podCIDR and serviceCIDR to networks such as "+exampleIPv6Pods+" and "+exampleIPv6Services+"; else give each host an IPv4 internalAddress")
		return
	}
	mixed := false
	for i, h := range v.c.Spec.Hosts {
		if at := hostPath(i); h.IP().IsValid() && h.Family() != family && !v.HasError(at+".address") {
			mixed = true
			v.err(at+".internalAddress", fmt.Sprintf("%s and %s are of different IP families", h.IP(), what), "want both IPv4 or both IPv6; the networks are set in spec.network")
		}
	}
	if !mixed {
		v.vipFamily(family)
	}
	if family == IPv6 && n.CNI.Plugin == CNICilium {
		v.err("spec.network.cni.plugin", "ha-install sets Cilium up only between IPv4 addresses", "use flannel; or set plugin: none, and install Cilium as an addon")
	}
}

// vipFamily holds because keepalived advertises a VIP between addresses of its own family.
func (v *validator) vipFamily(hosts Family) {
	vip, err := netip.ParseAddr(v.c.Spec.LoadBalancer.VIP)
	if err != nil || FamilyOf(vip) == hosts {
		return
	}
	at, hint := "spec.loadBalancer.vip", "want an "+string(hosts)+" address of the balancers' network"
	if !v.Given(at) {
		at = "spec.endpoint.host"
	}
	if hosts == IPv4 {
		hint += "; to have both, write this one as " + ipv6VIPPath
	}
	v.err(at, fmt.Sprintf("the VIP %s is %s, but the hosts' internal addresses are %s", vip, FamilyOf(vip), hosts), hint)
}

const ipv6VIPPath = "spec.loadBalancer.ipv6VIP"

func (v *validator) ipv6VIP() {
	const want = "want a free IPv6 address of the balancers' network"
	if !v.Given(ipv6VIPPath) {
		return
	}
	text, n := v.c.Spec.LoadBalancer.IPv6VIP, v.c.Spec.Network
	ip, err := netip.ParseAddr(text)
	owner := slices.IndexFunc(v.c.Spec.Hosts, func(h Host) bool { return isHost(h, text, ip) || h.IPOf(IPv6) == ip })
	switch {
	case n.Family() == IPv6:
		v.err(ipv6VIPPath, "the cluster has only IPv6, and so has its VIP", "remove it")
	case err != nil || ip.Is4():
		v.err(ipv6VIPPath, strictyaml.Quote(text)+" is not an IPv6 address", want)
	case whyUnusable(ip) != "":
		v.err(ipv6VIPPath, text+" "+whyUnusable(ip), want)
	case owner >= 0:
		v.err(ipv6VIPPath, "already the address of "+v.line(hostPath(owner)), want)
	default:
		v.within(ipv6VIPPath, ip, "pod", n.IPv6.PodCIDR, ipv6Path+".podCIDR")
		v.within(ipv6VIPPath, ip, "service", n.IPv6.ServiceCIDR, ipv6Path+".serviceCIDR")
	}
}

// dualStack validates the IPv6 networks and the hosts' IPv6 addresses.
func (v *validator) dualStack() {
	if v.HasError(ipv6Path) {
		return
	}
	wanted := v.Given(ipv6Path)
	if wanted {
		v.ipv6Networks()
	}
	for i, h := range v.c.Spec.Hosts {
		if !v.HasError(hostPath(i)) && !v.HasError(hostsFromPath) {
			v.ipv6Address(hostPath(i), h, wanted)
		}
	}
	v.unique("ipv6Address", func(h Host) string {
		if ip, err := netip.ParseAddr(h.IPv6Address); err == nil {
			return ip.String()
		}
		return ""
	})
}

func (v *validator) ipv6Networks() {
	const podsAt, servicesAt = ipv6Path + ".podCIDR", ipv6Path + ".serviceCIDR"
	n := v.c.Spec.Network
	if n.Family() != IPv4 {
		v.err(ipv6Path, "the first networks are IPv6 too", "want IPv4 networks in spec.network.podCIDR and spec.network.serviceCIDR")
	}
	var pods netip.Prefix
	switch {
	case n.PodCIDR != "" || !v.c.IsAdopted():
		if pods = v.ipv6Network(podsAt, n.IPv6.PodCIDR, exampleIPv6Pods); pods.IsValid() {
			v.podSize(podsAt, pods)
		}
	case v.Given(podsAt):
		v.err(podsAt, "there is no IPv4 pod network beside it", "set spec.network.podCIDR too, or remove it")
	}
	services := v.ipv6Network(servicesAt, n.IPv6.ServiceCIDR, exampleIPv6Services)
	if services.IsValid() {
		v.serviceSize(servicesAt, services)
	}
	if pods.Overlaps(services) {
		v.err(podsAt, fmt.Sprintf("the pod network %s and the service network %s overlap", pods, services),
			"want two networks that share no address; the other is "+servicesAt)
	}
	v.oneMaskSize()
}

// ipv6Network returns an invalid prefix after an error.
func (v *validator) ipv6Network(path, text, example string) netip.Prefix {
	if !v.required(path, text, "want an IPv6 network such as "+example) {
		return netip.Prefix{}
	}
	switch prefix, valid := v.cidr(path, text, example); {
	case !valid:
	case !prefix.Addr().Is6():
		v.err(path, text+" is an IPv4 network", "want an IPv6 network such as "+example)
	case whyUnusable(prefix.Addr()) != "":
		v.err(path, fmt.Sprintf("%s %s", prefix.Addr(), whyUnusable(prefix.Addr())), "want a network such as "+example)
	default:
		return prefix
	}
	return netip.Prefix{}
}

// oneMaskSize reports a flag that kubeadm accepts, but with which a dual-stack controller-manager exits.
func (v *validator) oneMaskSize() {
	manager, _ := v.c.Spec.Kubeadm.ClusterConfiguration["controllerManager"].(map[string]any)
	args, _ := manager["extraArgs"].([]any)
	for i, item := range args {
		if arg, _ := item.(map[string]any); arg["name"] == "node-cidr-mask-size" {
			v.err(fmt.Sprintf("spec.kubeadm.clusterConfiguration.controllerManager.extraArgs[%d].name", i),
				"the controller-manager of a dual-stack cluster does not start with node-cidr-mask-size", "write node-cidr-mask-size-ipv4")
		}
	}
}

func (v *validator) ipv6Address(host string, h Host, dualStack bool) {
	at := host + ".ipv6Address"
	const example = "want one such as 2001:db8::11"
	ip, err := netip.ParseAddr(h.IPv6Address)
	switch {
	case h.IPv6Address == "" && !v.Given(at):
		// kubeadm's Nodes may do with one address, if their pod network does.
		if dualStack && h.IP().Is4() && h.Role != RoleLoadBalancer && !v.c.IsAdopted() {
			v.err(at, "missing, and "+v.line(ipv6Path)+" makes the cluster dual stack", "want the IPv6 address that the other nodes use for this one")
		}
	case h.Role == RoleLoadBalancer:
		v.err(at, "a load-balancer host is not a Node", "remove it")
	case v.c.Spec.Network.Family() == IPv6:
		v.err(at, "the cluster has only IPv6, so a host has no second address", "write it as address or internalAddress")
	case !dualStack:
		v.err(at, "the cluster has no IPv6 networks", "set podCIDR and serviceCIDR in "+ipv6Path+", or remove it")
	case err != nil:
		v.err(at, strictyaml.Quote(h.IPv6Address)+" is not an IP address", example)
	case ip.Is4():
		v.err(at, h.IPv6Address+" is an IPv4 address", example)
	case whyUnusable(ip) != "":
		v.err(at, h.IPv6Address+" "+whyUnusable(ip), "want an address that the other hosts can reach")
	default:
		v.within(at, ip, "pod", v.c.Spec.Network.IPv6.PodCIDR, ipv6Path+".podCIDR")
		v.within(at, ip, "service", v.c.Spec.Network.IPv6.ServiceCIDR, ipv6Path+".serviceCIDR")
		v.nodeIPKeeps(host, h, ip)
	}
}

// nodeIPKeeps reports a flag node-ip that would take the IPv6 address from the Node. No policy would be enforced there.
func (v *validator) nodeIPKeeps(host string, h Host, ip netip.Addr) {
	for i, arg := range h.KubeletArgs {
		_, second, _ := strings.Cut(arg.Value, ",")
		if given, _ := netip.ParseAddr(second); arg.Name == "node-ip" && given != ip && !v.c.IsAdopted() {
			v.err(fmt.Sprintf("%s.kubeletArgs[%d].value", host, i), "node-ip lacks the host's IPv6 address", "remove the flag, or end it with ,"+h.IPv6Address)
		}
	}
}
