package preflight

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// podNetworkPorts are what pod networks need between nodes by default, by a word of their addon's name or source.
var podNetworkPorts = []struct{ word, ports string }{
	{"calico-vxlan", "UDP 4789, for Calico's VXLAN"},
	{"calico", "UDP 4789 for Calico's VXLAN, or else TCP 179 and IP protocol 4 for its BGP and IP-in-IP"},
	{"tigera", "UDP 4789 for Calico's VXLAN, or else TCP 179 and IP protocol 4 for its BGP and IP-in-IP; TCP 5473 for Typha"},
	{"cilium", "UDP 8472, TCP 4240 and ICMP echo, for Cilium"},
}

// decideOwnPodNetwork says what a pod network of the user's needs, while a node is new or on request.
// It warns if a node has a firewall.
func decideOwnPodNetwork(all []checkedHost) []Finding {
	nodes := slices.DeleteFunc(slices.Clone(all), func(s checkedHost) bool { return !s.node() || !s.isNew() && !s.opt.ListenAlways })
	if len(nodes) == 0 || nodes[0].cluster.Spec.Network.CNI.Managed() {
		return nil
	}
	const seen = "ha-install neither opens nor probes the ports of your pod network"
	ports := portsOfPodNetwork(nodes[0].cluster)
	var guarded []string
	for _, s := range nodes {
		if len(s.facts.Firewalls) > 0 {
			guarded = append(guarded, s.host.Name)
		}
	}
	if len(guarded) == 0 {
		return findingsFor("", CheckOverlay, ok("%s: %s", seen, ports))
	}
	return findingsFor("", CheckOverlay, warn(seen+", and a firewall is active on "+joinUpTo(guarded, 4), ports, "open them between all nodes, unless you have"))
}

func portsOfPodNetwork(c *inventory.Cluster) string {
	sources := slices.Clone(c.Spec.Network.CNI.Manifests)
	for _, a := range c.Spec.Addons {
		sources = append(sources, a.Name, a.Source())
	}
	all := strings.ToLower(strings.Join(sources, " "))
	for _, known := range podNetworkPorts {
		if strings.Contains(all, known.word) {
			return known.ports
		}
	}
	return "the ports that its manual lists"
}
