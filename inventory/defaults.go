package inventory

import (
	"fmt"
	"net/netip"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Defaults of omitted fields.
const (
	DefaultPort = 6443
	// DefaultMastersPort is the endpoint's port when HAProxy shares hosts with the
	// API servers, which use 6443. kubeadm's example of that layout uses it too.
	// It is below the NodePort and ephemeral port ranges.
	DefaultMastersPort     = 8443
	DefaultVirtualRouterID = 51
	DefaultPodCIDR         = "10.244.0.0/16"
	DefaultServiceCIDR     = "10.96.0.0/12"
	DefaultDNSDomain       = "cluster.local"
)

// roleMaster is the synonym of RoleControlPlane that users may write.
const roleMaster Role = "master"

// setDefaults fills omitted fields and never overwrites an invalid value. The SSH
// user, port and sudo stay unset: they depend on ~/.ssh/config, which this
// package does not read.
func setDefaults(s *strictyaml.Source, c *Cluster) {
	spec := &c.Spec
	balancer, plugin, pods := BalancerDedicated, CNIFlannel, DefaultPodCIDR
	if c.IsAdopted() { // its pod network may hand out addresses by itself
		balancer, plugin, pods = BalancerExternal, CNINone, ""
	}
	fill(s, "spec.loadBalancer.mode", &spec.LoadBalancer.Mode, balancer)
	port := DefaultPort
	if spec.LoadBalancer.Mode == BalancerMasters {
		port = DefaultMastersPort
	}
	if c.BalancesLocally() {
		port = DefaultLocalPort
		fill(s, "spec.endpoint.host", &spec.Endpoint.Host, LocalEndpointHost)
	}
	fill(s, "spec.endpoint.port", &spec.Endpoint.Port, port)
	if spec.LoadBalancer.Mode == BalancerDedicated || spec.LoadBalancer.Mode == BalancerMasters {
		fill(s, "spec.loadBalancer.virtualRouterID", &spec.LoadBalancer.VirtualRouterID, DefaultVirtualRouterID)
		if _, err := netip.ParseAddr(spec.Endpoint.Host); err == nil {
			fill(s, "spec.loadBalancer.vip", &spec.LoadBalancer.VIP, spec.Endpoint.Host)
		}
	}
	fill(s, "spec.ssh.agent", &spec.SSH.Agent, new(true))
	fill(s, "spec.network.podCIDR", &spec.Network.PodCIDR, pods)
	fill(s, "spec.network.serviceCIDR", &spec.Network.ServiceCIDR, DefaultServiceCIDR)
	fill(s, "spec.network.dnsDomain", &spec.Network.DNSDomain, DefaultDNSDomain)
	fill(s, "spec.network.cni.plugin", &spec.Network.CNI.Plugin, plugin)
	if spec.Network.CNI.Plugin == CNIFlannel {
		fill(s, "spec.network.cni.backend", &spec.Network.CNI.Backend, CNIBackendVXLAN)
	}
	software := SourceUpstream
	if s.Given("spec.software.bundle") {
		software = SourceBundle
	}
	fill(s, "spec.software.source", &spec.Software.Source, software)
	spec.Backup.setDefaults(s, c.IsAdopted())
	spec.Certificates.setDefaults(s, c.IsAdopted())
	for i := range spec.Hosts {
		h := &spec.Hosts[i]
		if h.Role == roleMaster {
			h.Role = RoleControlPlane
		}
		if ip, err := netip.ParseAddr(h.Address); err == nil && whyUnusable(ip) == "" {
			fill(s, fmt.Sprintf("spec.hosts[%d].internalAddress", i), &h.InternalAddress, h.Address)
		}
		respell(&h.InternalAddress)
	}
	respell(&spec.Endpoint.Host, &spec.LoadBalancer.VIP, &spec.LoadBalancer.IPv6VIP)
}

// fill sets an omitted field. An explicit 0 or "" stays, so validation rejects it.
func fill[T any](s *strictyaml.Source, path string, field *T, value T) {
	if !s.Given(path) {
		*field = value
	}
}
