package inventory

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// The endpoint of spec.loadBalancer.mode local.
const (
	LocalEndpointHost = "127.0.0.1"
	// DefaultLocalPort is not 6443, because the masters have a local balancer too.
	DefaultLocalPort = 7443
)

// firstNodePort begins Kubernetes' default range of NodePorts. The kernel's ephemeral ports follow it.
const firstNodePort = 30000

// BalancesLocally reports whether every node has an HAProxy that serves only itself. No host is
// then among the Balancers, which share a VIP and serve others.
func (c *Cluster) BalancesLocally() bool { return c.Spec.LoadBalancer.Mode == BalancerLocal }

// HasLocalBalancer reports whether h is a node of a cluster that BalancesLocally.
func (c *Cluster) HasLocalBalancer(h Host) bool {
	return c.BalancesLocally() && h.Role != RoleLoadBalancer
}

// RunsHAProxy reports whether h is one of the Balancers, or has a local balancer. That may be for
// the former endpoint.
func (c *Cluster) RunsHAProxy(h Host) bool {
	c = c.BalancingOn(h)
	return c.Balances(h) || c.HasLocalBalancer(h)
}

func (v *validator) localEndpoint() {
	e := v.c.Spec.Endpoint
	if e.Host != LocalEndpointHost {
		v.err("spec.endpoint.host", fmt.Sprintf("%s is local, so each node reaches the API at %s", v.line("spec.loadBalancer.mode"), LocalEndpointHost),
			"remove it; a name for people goes into spec.loadBalancer.dnsName")
	}
	v.masterPortConflict(DefaultLocalPort)
	if e.Port >= firstNodePort && !v.HasError("spec.endpoint.port") {
		v.err("spec.endpoint.port", fmt.Sprintf("a NodePort or an outgoing connection may take %d on a node", e.Port),
			fmt.Sprintf("remove it to use %d, or choose a port below %d", DefaultLocalPort, firstNodePort))
	}
}

func (v *validator) localBalancer() {
	const path = "spec.loadBalancer"
	for _, field := range []string{".vip", ".ipv6VIP", ".interface", ".virtualRouterID"} {
		if v.Given(path + field) {
			v.err(path+field, "mode local has no VIP", "remove it, or set mode: masters")
		}
	}
	if v.Given(path + ".frontends") {
		v.err(path+".frontends", "a local balancer serves only its own node", "remove it, and reach your ingress through the nodes or a balancer of your own")
	}
	if v.Given(path + ".dnsName") {
		v.peoplesName(path+".dnsName", v.c.Spec.LoadBalancer.DNSName)
	}
	v.oneLinkForHostGW()
}

// peoplesName requires a DNS name that can stand for all masters.
func (v *validator) peoplesName(path, name string) {
	const want = "want a DNS name with a record for each master, such as k8s.example.com"
	if !v.required(path, name, want) {
		return
	}
	if _, err := netip.ParseAddr(name); err == nil || strings.EqualFold(name, "localhost") {
		v.err(path, name+" leads to one machine only", want)
		return
	}
	if v.dnsName(path, name); v.HasError(path) {
		return
	}
	if lower := strings.ToLower(name); lower != name {
		v.err(path, strictyaml.Quote(name)+" has capital letters, which kubeadm refuses", "write "+lower)
	}
	for i, h := range v.c.Spec.Hosts {
		if isHost(h, name, netip.Addr{}) {
			v.err(path, "already the name of "+v.line(fmt.Sprintf("spec.hosts[%d]", i))+": clients lose the API if that host fails", want)
		}
	}
}

// oneLinkForHostGW only warns, because an inventory has no netmasks. Preflight reads them.
func (v *validator) oneLinkForHostGW() {
	nodes := v.c.Nodes()
	if v.c.Spec.Network.CNI.Backend != CNIBackendHostGW || len(nodes) == 0 || !nodes[0].IP().Is4() {
		return
	}
	link := netip.PrefixFrom(nodes[0].IP(), 24)
	for _, h := range nodes {
		if h.IP().Is4() && !link.Contains(h.IP()) {
			v.warn("spec.network.cni.backend", fmt.Sprintf("host-gw cannot cross a router, and %s (%s) and %s (%s) seem to be in different subnets",
				nodes[0].Name, nodes[0].IP(), h.Name, h.IP()), "remove it to use vxlan, unless all nodes share one link; preflight checks that")
			return
		}
	}
}
