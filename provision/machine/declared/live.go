package declared

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
)

// The kinds of items that live in the kernel or in /run, beside FileKind.
const (
	LinkKind     Kind = "link"
	RouteKind    Kind = "routes"
	RuleKind     Kind = "rules"
	AddressKind  Kind = "addresses"
	ResolverKind Kind = "name servers"
)

// Owner is one of our pods on each node. Its items count only while it runs there.
type Owner int

// The owners.
const (
	Agent Owner = iota // of the pod network
	Proxy
	Firewall
	DNS
)

// Cure is the gentlest step that brings an item back.
type Cure int

// The cures, in the order in which they are tried. The last two need a node that starts pods.
const (
	FreeAddresses Cure = iota
	ReserveAddresses
	RaiseBridge
	MapHostPorts
	RestartOwner
	ReplaceOwner
	EvictPods
)

// LiveItem is something that a node's pods need, and that no boot finds on a disk.
type LiveItem struct {
	Kind  Kind
	Name  string
	Owner Owner
	Cure  Cure

	judge func(Live, Wanted) LiveGap
}

// LiveGap is a LiveItem that a node lacks.
type LiveGap struct {
	LiveItem
	Text      string // "" if the node has the item
	Harmless  bool   // pods start and work, so far
	Sandboxes []Sandbox
	Leaked    []netip.Addr
}

// Wanted is what the API adds to the declaration of one node.
type Wanted struct {
	Owners  sets.Set[Owner]         // those that have had the time to do their work
	Subnets []netip.Prefix          // its own, in the families that its agent has set up
	Peers   map[netip.Prefix]string // the subnets of the other Nodes that work, with their names
	Waived  sets.Set[string]        // names of the items that the owners' settings turn off
	// Nftables means that kube-proxy keeps its rules in a table of its own.
	Nftables bool
}

// The names of items that others refer to.
const (
	PeerRoutes     = "other nodes"
	CiliumRules    = "CILIUM_POST_nat"
	DNSServers     = "CoreDNS"
	LeaseDirectory = "/var/lib/cni/networks/cbr0"

	flannelNetwork = "cbr0"
	hostPortChain  = "CNI-HOSTPORT-DNAT"
	serviceChain   = "KUBE-SERVICES"
)

// LiveItems is the part of a node's declaration that lives in its kernel and in /run.
func LiveItems(c *inventory.Cluster) []LiveItem {
	var all []LiveItem
	cni := c.Spec.Network.CNI
	switch {
	case !cni.Managed():
	case cni.Plugin == inventory.CNICilium:
		all = ciliumItems(cni)
	default:
		all = flannelItems(c)
	}
	if !cni.WithoutKubeProxy() {
		all = append(all, LiveItem{RuleKind, serviceChain, Proxy, RestartOwner, lostServices})
	}
	return append(all, LiveItem{ResolverKind, DNSServers, DNS, ReplaceOwner, oldNameServers})
}

func flannelItems(c *inventory.Cluster) []LiveItem {
	cni := c.Spec.Network.CNI
	all := []LiveItem{
		agentFile(netplugin.FlannelSubnetFile),
		{AddressKind, "leaked", Agent, FreeAddresses, leakedAddresses},
		{AddressKind, "unreserved", Agent, ReserveAddresses, unreservedAddresses},
		{LinkKind, netplugin.Flannel{}.Traits().PodLink, Agent, RaiseBridge, brokenBridge},
	}
	if cni.OverlayPort() != 0 {
		tunnels := map[family]string{"4": netplugin.Flannel{}.Traits().Tunnel, "6": "flannel-v6.1"}
		for _, f := range families(c) {
			all = append(all, agentLink(tunnels[f], f))
		}
	}
	all = append(all, podItems(flannelNetwork, "veth")...)
	all = append(all, chain(Agent, "POSTROUTING", "FLANNEL-POSTRTG", "flannel's rules are gone, so its pods reach nothing outside the cluster"))
	if cni.NetworkPolicy != inventory.NetworkPolicyIgnore {
		all = append(all, chain(Firewall, "FORWARD", "KUBE-ROUTER-FORWARD", "the rules of the network policies are gone, so its pods are open to all"))
	}
	return append(all, hostPorts(flannelNetwork))
}

func ciliumItems(cni inventory.CNI) []LiveItem {
	t := netplugin.Cilium{}.Traits()
	network := "cilium"
	if !cni.WithoutKubeProxy() { // the chained configuration has this name
		network = "portmap"
	}
	all := []LiveItem{agentFile(t.ConfigFile), agentLink(t.AgentLinks, "4"), agentLink(t.Tunnel, "4")}
	all = append(all, podItems(network, t.PodLink)...)
	all = append(all, chain(Agent, "POSTROUTING", CiliumRules, "Cilium's rules are gone, so its pods may reach nothing outside the cluster"))
	if !cni.WithoutKubeProxy() {
		all = append(all, hostPorts(network))
	}
	return all
}

// Gaps compares a node with its live items.
func (l Live) Gaps(c *inventory.Cluster, w Wanted) (gaps []LiveGap) {
	for _, item := range LiveItems(c) {
		if !w.Owners.Has(item.Owner) || w.Waived.Has(item.Name) {
			continue
		}
		if g := item.judge(l, w); g.Text != "" {
			g.LiveItem = item
			gaps = append(gaps, g)
		}
	}
	return gaps
}

func gapIf(lacks bool, text string) LiveGap {
	if !lacks {
		return LiveGap{}
	}
	return LiveGap{Text: text}
}

// gapOf names the sandboxes that match after the text.
func (l Live) gapOf(text string, match func(Sandbox) bool) (g LiveGap) {
	var pods []string
	for _, s := range l.sandboxes {
		if match(s) {
			g.Sandboxes, pods = append(g.Sandboxes, s), append(pods, s.Pod)
		}
	}
	if len(pods) > 0 {
		g.Text = text + ": " + few(pods)
	}
	return g
}

func few(names []string) string {
	const most = 5
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most-1], ", "), len(names)-most+1)
	}
	return strings.Join(names, ", ")
}

func (w Wanted) has(f family) bool {
	return slices.ContainsFunc(w.Subnets, func(subnet netip.Prefix) bool { return familyOf(subnet.Addr()) == f })
}

func agentFile(name string) LiveItem {
	return LiveItem{FileKind, name, Agent, RestartOwner, func(l Live, _ Wanted) LiveGap {
		return gapIf(!l.files.Has(name), name+" is missing, so no new pod starts")
	}}
}

func agentLink(name string, f family) LiveItem {
	return LiveItem{LinkKind, name, Agent, RestartOwner, func(l Live, w Wanted) LiveGap {
		return gapIf(w.has(f) && !l.links.Has(name), "the link "+name+" is down or gone, so its pods reach no other node")
	}}
}

// podItems are the routes to other nodes' pods, and the links of the node's own.
func podItems(network, links string) []LiveItem {
	routes := func(l Live, w Wanted) LiveGap {
		var peers []string
		for subnet, name := range w.Peers {
			if w.has(familyOf(subnet.Addr())) && !l.routes.Has(subnet) {
				peers = append(peers, name)
			}
		}
		return gapIf(len(peers) > 0, "it has lost the routes to the pods on "+few(peers))
	}
	cutOff := func(l Live, _ Wanted) LiveGap {
		return l.gapOf("pods have lost their network links", func(s Sandbox) bool {
			return s.Network == network && (s.linkState == "gone" || s.linkState == "down" && network != flannelNetwork)
		})
	}
	return []LiveItem{{RouteKind, PeerRoutes, Agent, RestartOwner, routes}, {LinkKind, links, Agent, EvictPods, cutOff}}
}

func brokenBridge(l Live, w Wanted) LiveGap {
	g := l.gapOf("pods are not connected to the bridge cni0", func(s Sandbox) bool { return s.Network == flannelNetwork && s.linkState == "down" })
	unrouted := slices.ContainsFunc(w.Subnets, func(subnet netip.Prefix) bool {
		return !l.routes.Has(subnet) && slices.ContainsFunc(l.held, subnet.Contains)
	})
	if l.Running > 0 && unrouted {
		g.Text = "the bridge cni0 is down, gone or without its address, so its pods are cut off"
	}
	return g
}

// lacks reports whether a family that could be listed fails a test.
func (l Live) lacks(has func(family, *rules) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(l.rules)), func(f family) bool { return l.rules[f].listed && !has(f, l.rules[f]) })
}

func chain(owner Owner, from, name, text string) LiveItem {
	return LiveItem{RuleKind, name, owner, RestartOwner, func(l Live, w Wanted) LiveGap {
		return gapIf(l.lacks(func(f family, r *rules) bool { return !w.has(f) || r.jumps.Has(from+" "+name) }), text)
	}}
}

func lostServices(l Live, w Wanted) LiveGap {
	return gapIf(l.lacks(func(f family, r *rules) bool {
		unknown := w.Nftables && r.nftables == ""
		return !w.has(f) || unknown || r.nftables == "yes" || r.jumps.Has("PREROUTING "+serviceChain)
	}), "kube-proxy's rules are gone, so its pods reach no Service")
}

func hostPorts(network string) LiveItem {
	return LiveItem{RuleKind, hostPortChain, Agent, MapHostPorts, func(l Live, _ Wanted) LiveGap {
		return l.gapOf("pods have lost their host ports", func(s Sandbox) bool {
			return s.Network == network && s.hostPorts && l.lacks(func(f family, r *rules) bool {
				inFamily := slices.ContainsFunc(s.Addresses, func(a netip.Addr) bool { return familyOf(a) == f })
				return !inFamily || r.hostPorts.Has(s.ID)
			})
		})
	}}
}

// leakedAddresses ignores a few: each pod that starts or ends looks like a leak for a moment.
func leakedAddresses(l Live, w Wanted) (g LiveGap) {
	for _, subnet := range w.Subnets {
		outside := func(a netip.Addr) bool { return !subnet.Contains(a) }
		leaked, held := slices.DeleteFunc(slices.Clone(l.leaked), outside), slices.DeleteFunc(slices.Clone(l.held), outside)
		// The network's address, the bridge's and the last one are not given out.
		size := 1<<min(subnet.Addr().BitLen()-subnet.Bits(), 16) - 3
		text := fmt.Sprintf("%d addresses of %s are reserved for pods that are gone", len(leaked), subnet)
		switch {
		case len(leaked) > 0 && len(leaked)+len(held) >= size:
			return LiveGap{Text: text + ", and none is free, so no new pod starts", Leaked: l.leaked}
		case len(leaked) > size/4:
			g = LiveGap{Text: text, Leaked: l.leaked, Harmless: true}
		}
	}
	return g
}

func unreservedAddresses(l Live, _ Wanted) LiveGap {
	return l.gapOf("new pods may get the addresses of running ones, which are no longer reserved", func(s Sandbox) bool { return len(s.Unreserved) > 0 })
}

// dnsPods begins the names of our CoreDNS pods.
const dnsPods = "kube-system/coredns-local-"

// oldNameServers leaves a pod alone whose successor would forward to itself, or to nobody.
func oldNameServers(l Live, _ Wanted) LiveGap {
	const kubeletLimit = 3
	loops := slices.ContainsFunc(addressesIn(strings.Join(l.nameServers, ",")), netip.Addr.IsLoopback)
	now := sets.New(l.nameServers...)
	for _, s := range l.sandboxes {
		has := sets.New(s.nameServers...)
		current := now.IsSuperset(has) && has.Len() >= min(now.Len(), kubeletLimit)
		if strings.HasPrefix(s.Pod, dnsPods) && has.Len() > 0 && now.Len() > 0 && !current && !loops {
			text := fmt.Sprintf("its DNS pod forwards to %s, but the host's name servers are now %s", few(s.nameServers), few(l.nameServers))
			return LiveGap{Text: text, Harmless: true, Sandboxes: []Sandbox{s}}
		}
	}
	return LiveGap{}
}
