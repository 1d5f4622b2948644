package inventory

import (
	"fmt"
	"net/netip"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

func (v *validator) endpoint() {
	const path = "spec.endpoint.host"
	host := v.c.Spec.Endpoint.Host
	v.port("spec.endpoint.port", v.c.Spec.Endpoint.Port)
	if v.c.BalancesLocally() {
		v.localEndpoint()
		return
	}
	if !v.required(path, host, "want the virtual IP address, or the DNS name of the balancer") {
		return
	}
	ip, err := netip.ParseAddr(host)
	lower := strings.ToLower(host)
	switch {
	case err == nil:
		v.machineIP(path, host)
	case lower == "localhost":
		v.err(path, "every host would connect to itself", "want the virtual IP address, or the DNS name of the balancer")
	default:
		v.dnsName(path, host)
	}
	for i, h := range v.c.Spec.Hosts {
		if !isHost(h, host, ip) {
			continue
		}
		at := v.line(fmt.Sprintf("spec.hosts[%d]", i))
		switch h.Role {
		case RoleControlPlane, RoleWorker:
			report := v.err
			if v.c.IsAdopted() { // every kubeconfig has it already
				report = v.warn
			}
			report(path, fmt.Sprintf("the address of one %s host, %s: clients lose the API if that host fails", h.Role, at),
				"want the address of the balancer: a free one that keepalived can move, or a DNS name")
		case RoleLoadBalancer:
			v.err(path, fmt.Sprintf("already the address of a load-balancer host, %s: clients lose the API if that host fails", at),
				"want a free address of the same network, for keepalived to move")
		}
	}
	if lower != host && err != nil {
		v.err(path, strictyaml.Quote(host)+" has capital letters, which kubeadm refuses", "write "+lower)
	}
}

// isHost says whether the name or address belongs to h.
func isHost(h Host, name string, ip netip.Addr) bool {
	if strings.EqualFold(h.Address, name) || strings.EqualFold(h.Name, name) {
		return true
	}
	address, err := netip.ParseAddr(h.Address)
	return ip.IsValid() && (h.IP() == ip || err == nil && address == ip)
}

func (v *validator) loadBalancer() {
	const path = "spec.loadBalancer"
	lb := v.c.Spec.LoadBalancer
	oneOf(v, path+".mode", lb.Mode, BalancerDedicated, BalancerMasters, BalancerExternal, BalancerLocal)
	if lb.Mode == BalancerLocal {
		v.localBalancer()
		return
	}
	if v.Given(path+".dnsName") && !v.HasError(path+".mode") {
		v.err(path+".dnsName", "only mode local has it", "write the name as spec.endpoint.host, or set mode: local")
	}
	if lb.Mode == BalancerExternal {
		for _, field := range []string{".vip", ".ipv6VIP", ".interface", ".virtualRouterID", ".frontends"} {
			if v.Given(path + field) {
				v.err(path+field, "an external balancer is not set up, only checked", "remove it, or set mode: dedicated")
			}
		}
		return
	}
	if v.Given(path+".virtualRouterID") && (lb.VirtualRouterID < 1 || lb.VirtualRouterID > 255) {
		v.err(path+".virtualRouterID", fmt.Sprintf("%d is out of range", lb.VirtualRouterID), "want 1 to 255, one that no other VRRP on this network uses")
	}
	const maxInterface = 15 // IFNAMSIZ without its NUL
	// Linux forbids the first three. keepalived reads the others as comments, quotes, blocks or variables.
	if len(lb.Interface) > maxInterface || strings.ContainsAny(lb.Interface, ` /:#!"'{}$\`) {
		v.err(path+".interface", strictyaml.Quote(lb.Interface)+" is not a valid interface name", "want a name such as eth0")
	}
	if (lb.Mode == BalancerDedicated || lb.Mode == BalancerMasters) && !v.HasError("spec.endpoint.host") {
		v.vip(path+".vip", lb.VIP)
	}
	if lb.Mode == BalancerMasters {
		v.masterPortConflict(DefaultMastersPort)
	}
}

// masterPorts are the ports that a master's own components listen on.
var masterPorts = map[int]string{
	2378: "the backup receiver", 6443: "the API server", 2379: "etcd", 2380: "etcd", 2381: "etcd", 10248: "the kubelet", 10249: "kube-proxy",
	10250: "the kubelet", 10256: "kube-proxy", 10257: "the controller-manager", 10259: "the scheduler",
}

// masterPortConflict reports a port on which HAProxy and a component of the same
// host would both listen.
func (v *validator) masterPortConflict(usual int) {
	port := v.c.Spec.Endpoint.Port
	if who, taken := masterPorts[port]; taken {
		v.err("spec.endpoint.port", fmt.Sprintf("%d is where %s listens on each master, and %s is %s: HAProxy on the same host needs another port",
			port, who, v.line("spec.loadBalancer.mode"), v.c.Spec.LoadBalancer.Mode), fmt.Sprintf("remove it to use %d, or choose another port", usual))
	}
}

func (v *validator) vip(path, vip string) {
	host := v.c.Spec.Endpoint.Host
	if _, err := netip.ParseAddr(host); err == nil && vip == "" {
		v.err(path, "the value is empty", "remove it to use the endpoint's address "+host)
	}
	if host != "" && !v.required(path, vip, "endpoint.host is a DNS name: want the address behind it, for keepalived to move") {
		return
	}
	if !v.Given(path) {
		return // it defaults to the endpoint, which is already validated
	}
	v.machineIP(path, vip)
	ip, err := netip.ParseAddr(vip)
	if err != nil {
		return
	}
	if endpoint, err := netip.ParseAddr(host); err == nil && endpoint != ip {
		v.err(path, fmt.Sprintf("%s is not the address that clients use, %s", vip, v.line("spec.endpoint.host")),
			"remove vip, or write "+host)
	}
	for i, h := range v.c.Spec.Hosts {
		if isHost(h, vip, ip) {
			v.err(path, "already the address of "+v.line(fmt.Sprintf("spec.hosts[%d]", i)),
				"want a free address of the balancers' network")
		}
	}
}

func (v *validator) network() {
	const path = "spec.network"
	n := v.c.Spec.Network
	pods, podsOK := v.cidr(path+".podCIDR", n.PodCIDR, DefaultPodCIDR)
	services, servicesOK := v.cidr(path+".serviceCIDR", n.ServiceCIDR, DefaultServiceCIDR)
	if podsOK {
		v.podSize(path+".podCIDR", pods)
	}
	if servicesOK {
		v.serviceSize(path+".serviceCIDR", services)
	}
	if podsOK && servicesOK {
		at, other := path+".podCIDR", path+".serviceCIDR"
		if !v.Given(at) {
			at, other = other, at
		}
		switch {
		case pods.Addr().Is4() != services.Addr().Is4():
			v.err(at, fmt.Sprintf("%s and %s are of different IP families", pods, services), "want both IPv4 or both IPv6; for dual stack, write the IPv6 networks in "+ipv6Path)
		case pods.Overlaps(services):
			v.err(at, fmt.Sprintf("the pod network %s and the service network %s overlap", pods, services),
				"want two networks that share no address; the other is "+other)
		}
	}
	if len(validation.IsDNS1123Subdomain(n.DNSDomain)) > 0 {
		v.err(path+".dnsDomain", strictyaml.Quote(n.DNSDomain)+" is not a DNS domain", "want one such as "+DefaultDNSDomain)
	}
	v.cni(path+".cni", n.CNI)
}

// cidr parses a network in CIDR form and reports an invalid one.
func (v *validator) cidr(path, text, example string) (netip.Prefix, bool) {
	prefix, err := netip.ParsePrefix(text)
	switch {
	case v.HasError(path), text == "" && !v.Given(path):
		return prefix, false
	case strings.Contains(text, ","):
		v.err(path, "more than one network", "want one: for dual stack, write the IPv6 network in "+ipv6Path)
	case err != nil:
		v.err(path, strictyaml.Quote(text)+" is not a network", "want one such as "+example)
	case prefix.Addr().Is4In6():
		v.err(path, text+" is an IPv4 network in IPv6 form", "want one such as "+example)
	case prefix != prefix.Masked():
		v.err(path, text+" has bits set after its first "+fmt.Sprint(prefix.Bits()), "write "+prefix.Masked().String())
	default:
		return prefix, true
	}
	return prefix, false
}

// podSize checks kubeadm's limits: a node gets a /24 (IPv6: /64) out of the pod
// network unless kubeadm is told otherwise, and at most 2^16 of them are tracked.
func (v *validator) podSize(path string, pods netip.Prefix) {
	if v.c.Spec.Kubeadm.ClusterConfiguration["controllerManager"] != nil {
		return // node-cidr-mask-size may be there; kubeadm validates that
	}
	node := 24
	if pods.Addr().Is6() {
		node = 64
	}
	nodes := len(v.c.Nodes())
	switch room := node - pods.Bits(); {
	case room < 0:
		v.err(path, fmt.Sprintf("%s is too small: every node takes a /%d of it", pods, node), fmt.Sprintf("want a /%d to /%d", node-16, node-2))
	case room > 16:
		v.err(path, fmt.Sprintf("%s is too large: kubeadm takes at most a /%d", pods, node-16), fmt.Sprintf("want a /%d to /%d", node-16, node-2))
	case nodes > 1<<room:
		v.err(path, fmt.Sprintf("%s has room for %d nodes of a /%d each, and there are %d", pods, 1<<room, node, nodes), "want a larger network")
	}
}

// serviceSize checks kubeadm's limits: 10 addresses at least, 2^20 at most.
func (v *validator) serviceSize(path string, services netip.Prefix) {
	full := services.Addr().BitLen()
	largest, smallest := full-20, full-4
	hint := fmt.Sprintf("want a /%d to /%d", largest, smallest)
	if services.Bits() < largest {
		v.err(path, services.String()+" is too large for Services", hint)
	}
	if services.Bits() > smallest {
		v.err(path, services.String()+" is too small for Services", hint)
	}
}

// addressOverlaps reports host addresses inside the pod or service network, or in
// another IP family.
func (v *validator) addressOverlaps() {
	type address struct{ path, text string }
	addresses := []address{{"spec.endpoint.host", v.c.Spec.Endpoint.Host}}
	if v.Given("spec.loadBalancer.vip") {
		addresses = append(addresses, address{"spec.loadBalancer.vip", v.c.Spec.LoadBalancer.VIP})
	}
	for i, h := range v.c.Spec.Hosts {
		path := fmt.Sprintf("spec.hosts[%d].", i)
		addresses = append(addresses, address{path + "address", h.Address})
		if v.Given(path + "internalAddress") {
			addresses = append(addresses, address{path + "internalAddress", h.InternalAddress})
		}
	}
	n := v.c.Spec.Network
	for _, a := range addresses {
		ip, err := netip.ParseAddr(a.text)
		if err != nil || ip.IsLoopback() {
			continue
		}
		v.within(a.path, ip, "pod", n.PodCIDR, "spec.network.podCIDR")
		v.within(a.path, ip, "service", n.ServiceCIDR, "spec.network.serviceCIDR")
	}
}

func (v *validator) within(path string, ip netip.Addr, what, cidr, field string) {
	network, err := netip.ParsePrefix(cidr)
	if err == nil && !v.HasError(field) && network.Contains(ip) {
		origin := v.line(field)
		if !v.Given(field) {
			origin = "the default of " + field
		}
		v.err(path, fmt.Sprintf("%s is inside the %s network %s, %s", ip, what, cidr, origin),
			"choose pod and service networks that contain no host")
	}
}

func (v *validator) cni(path string, cni CNI) {
	oneOf(v, path+".plugin", cni.Plugin, CNIFlannel, CNICilium, CNIManifests, CNINone)
	if v.HasError(path + ".plugin") {
		return
	}
	switch {
	case cni.Plugin == CNIFlannel:
		oneOf(v, path+".backend", cni.Backend, CNIBackendVXLAN, CNIBackendHostGW)
	case v.Given(path + ".backend"):
		v.err(path+".backend", "only flannel has a backend, and plugin is "+string(cni.Plugin), "set plugin: flannel, or remove it")
	}
	if v.port(path+".port", cni.Port); v.Given(path+".port") && cni.OverlayPort() == 0 {
		v.err(path+".port", "only Cilium and flannel's vxlan have a port", "remove it")
	}
	if v.Given(path + ".networkPolicy") {
		oneOf(v, path+".networkPolicy", cni.NetworkPolicy, NetworkPolicyEnforce, NetworkPolicyIgnore)
	}
	if cni.NetworkPolicy == NetworkPolicyEnforce && !cni.Managed() {
		v.err(path+".networkPolicy", "ha-install enforces policies only with flannel and Cilium, and plugin is "+string(cni.Plugin), "remove it, and let your pod network enforce them")
	}
	v.cilium(cni)
	v.noEmptyItems(path+".manifests", cni.Manifests)
	if cni.Plugin == CNIManifests && len(cni.Manifests) == 0 {
		v.err(path+".manifests", "missing, and plugin is manifests", "list the files to apply, in order")
	}
	if cni.Plugin != CNIManifests && v.Given(path+".manifests") {
		v.err(path+".manifests", "manifests are not applied with plugin "+string(cni.Plugin), "set plugin: manifests, or remove them")
	}
}
