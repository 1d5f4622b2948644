package preflight

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
)

// checkedHost is a host under check: its inventory entry and its facts.
type checkedHost struct {
	cluster *inventory.Cluster
	opt     *Options
	host    inventory.Host
	facts   hostfacts.Facts
}

func (s checkedHost) is(role inventory.Role) bool { return s.host.Role == role }

// node reports whether a kubelet runs on the host.
func (s checkedHost) node() bool {
	return s.is(inventory.RoleControlPlane) || s.is(inventory.RoleWorker)
}

// ours reports whether the host belongs to this cluster, even if its install was
// interrupted. The CA outranks the name: an earlier cluster may have had the same name.
func (s checkedHost) ours() bool {
	switch {
	case s.leftBehind(), s.rotates():
		return true
	case s.facts.CA != "" && s.opt.CAFingerprint != "":
		return s.facts.CA == s.opt.CAFingerprint
	case s.opt.Ours != nil && s.opt.Ours(s.host.Name):
		return true
	default:
		return s.facts.Journal != "" && s.facts.Journal == s.cluster.Metadata.Name
	}
}

func (s checkedHost) leftBehind() bool { return slices.Contains(s.opt.LeftBehind, s.host.Name) }

func (s checkedHost) rotates() bool { return slices.Contains(s.opt.RotatingCAs, s.facts.CA) }

// internal is the address that other hosts use; invalid when the inventory
// only has a DNS name.
func internal(h inventory.Host) netip.Addr {
	for _, text := range []string{h.InternalAddress, h.Address} {
		if a, err := netip.ParseAddr(text); err == nil {
			return a.Unmap()
		}
	}
	return netip.Addr{}
}

// vip is the address that keepalived moves, or an external balancer's when the
// endpoint is an address. Local balancers have none.
func vip(c *inventory.Cluster) netip.Addr {
	if c.BalancesLocally() {
		return netip.Addr{}
	}
	for _, text := range []string{c.Spec.LoadBalancer.VIP, c.Spec.Endpoint.Host} {
		if a, err := netip.ParseAddr(text); err == nil {
			return a.Unmap()
		}
	}
	return netip.Addr{}
}

func endpointPort(c *inventory.Cluster) int {
	if c.Spec.Endpoint.Port == 0 {
		return portAPI
	}
	return c.Spec.Endpoint.Port
}

// endpointName is the DNS name that must resolve on the hosts, or "".
func endpointName(c *inventory.Cluster) string {
	if _, err := netip.ParseAddr(c.Spec.Endpoint.Host); err == nil {
		return ""
	}
	return c.Spec.Endpoint.Host
}

// managed reports whether ha-install sets up the load balancer.
func managed(c *inventory.Cluster) bool {
	return c.Spec.LoadBalancer.Mode != inventory.BalancerExternal
}

func flannel(c *inventory.Cluster) bool {
	p := c.Spec.Network.CNI.Plugin
	return p == "" || p == inventory.CNIFlannel
}

func plugin(c *inventory.Cluster) netplugin.Traits { return netplugin.Of(c).Traits() }

func vxlan(c *inventory.Cluster) bool {
	return c.Spec.Network.CNI.OverlayPort() != 0
}

const defaultEtcdDir = "/var/lib/etcd"

// etcdDir is etcd's data directory on every master.
func etcdDir(c *inventory.Cluster) string {
	if dir, ok := lookup(c.Spec.Kubeadm.ClusterConfiguration, "etcd", "local", "dataDir").(string); ok && strings.HasPrefix(dir, "/") {
		return dir
	}
	return defaultEtcdDir
}

// lookup walks nested raw fields; nil when a step is missing.
func lookup(m map[string]any, path ...string) any {
	var v any = m
	for _, key := range path {
		next, ok := v.(map[string]any)
		if !ok {
			return nil
		}
		v = next[key]
	}
	return v
}

// minor returns the Kubernetes minor version, or 0 for an invalid version, which
// inventory validation reports.
func minor(c *inventory.Cluster) int {
	parts := strings.Split(strings.TrimPrefix(c.Spec.Kubernetes.Version, "v"), ".")
	if len(parts) < 2 {
		return 0
	}
	n, _ := strconv.Atoi(parts[1])
	return n
}

// The ports that stacked control planes, kubelets and balancers listen on.
const (
	portAPI               = 6443
	portEtcdClient        = 2379
	portEtcdPeer          = 2380
	portKubelet           = 10250
	portControllerManager = 10257
	portScheduler         = 10259
)

// portsOf are the TCP ports that must be free on a host.
func portsOf(c *inventory.Cluster, h inventory.Host) []int {
	var ports []int
	switch h.Role {
	case inventory.RoleControlPlane:
		ports = []int{portAPI, portEtcdClient, portEtcdPeer, portKubelet, portControllerManager, portScheduler}
	case inventory.RoleWorker:
		ports = []int{portKubelet}
	}
	if c.RunsHAProxy(h) {
		ports = append(ports, endpointPort(c))
		for _, f := range c.Spec.LoadBalancer.Frontends {
			ports = append(ports, f.Port)
		}
	}
	return ports
}
