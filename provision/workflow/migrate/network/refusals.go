package network

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/templates/timing"
)

func (m *move) requireWholeCluster() error {
	if cni := m.Cluster.Spec.Network.CNI; !cni.Managed() {
		return &failure.ConflictError{
			What: "the inventory has the plugin " + string(cni.Plugin), Why: "ha-install can change only its own flannel: move it to Cilium, or add IPv6 to it",
			Run: "for Cilium, write spec.network.cni.plugin: cilium, then the same command again. With a pod network of yours, only a new cluster can have IPv6",
		}
	}
	return rejoin.RequireJoined(m.Kit, "a change of the pod network does not join nodes", rejoin.JoinLater)
}

// requireEndpointName lets an interrupted run go on, because migrate endpoint would refuse.
func (m *move) requireEndpointName(ctx context.Context) error {
	if found := m.Admission(); found.Has(gatekeeper.AddIPv6) || found.Has(gatekeeper.MoveToCilium) {
		return nil
	}
	return rejoin.RequireEndpointName(ctx, m.Session, "the migration could not prove the endpoint at its end",
		"ha-install migrate endpoint INVENTORY, with the present pod network in the inventory; then the same command again")
}

// refusals reports all at once.
func (m *move) refusals(ctx context.Context, client *kube.Client, nodes []corev1.Node) error {
	all := []error{unlisted.Among(nodes, m.Cluster).Refuse("they would be left with a pod network that no other node has")}
	if m.forward() {
		all = append(all, refuseSettings(*m.running.Flannel, m.Cluster.Spec.Network.CNI)...)
		all = append(all, m.refuseOtherConfigs(), podnetwork.RequireSameCilium(ctx, m.Kit, client, m.running), m.checkPolicies(ctx, client))
	} else if !m.flannelRuns {
		all = append(all, &failure.ConflictError{
			What: "it is too late to go back to flannel", Why: "all nodes have moved, and flannel is partly removed",
			Run: "write spec.network.cni.plugin: cilium, then the same command again",
		})
	}
	return phase.Join(all...)
}

// refuseSettings returns what keeps Cilium from running beside flannel.
func refuseSettings(running flannel.Backend, cni inventory.CNI) (all []error) {
	if port := cmp.Or(running.Port, inventory.DefaultOverlayPort); running.Type == inventory.CNIBackendVXLAN && port == cni.OverlayPort() {
		all = append(all, &failure.ConflictError{
			What: fmt.Sprintf("flannel already has UDP port %d", port), Why: "both tunnels run until the last node has moved",
			Run: fmt.Sprintf("write spec.network.cni.port: %d, and let that port pass between the nodes", port+1),
		})
	}
	if cni.WithoutKubeProxy() {
		all = append(all, &failure.ConflictError{
			What: "a running cluster keeps its kube-proxy", Why: "Cilium cannot take its open connections over",
			Run: "remove spec.network.cni.cilium.kubeProxyReplacement",
		})
	}
	if mode := cni.Cilium.Values["routingMode"]; mode != nil && mode != "tunnel" {
		all = append(all, &failure.ConflictError{
			What: "Cilium can run beside flannel only with a tunnel", Why: "the nodes' routes belong to flannel",
			Run: "remove spec.network.cni.cilium.values.routingMode",
		})
	}
	return all
}

func (m *move) refuseOtherConfigs() error {
	for _, ih := range m.due {
		if files := m.nodes[ih.Name].otherConfigs; len(files) > 0 {
			return &failure.ConflictError{
				What: ih.Name + " has the CNI configuration " + files[0], Why: "containerd prefers it to flannel's, and it may depend on flannel, as that of Multus does",
				Run: "remove that plugin for the time of the move",
			}
		}
	}
	return nil
}

// checkPolicies asks only before the first node moves.
func (m *move) checkPolicies(ctx context.Context, client *kube.Client) error {
	if m.running.Cilium || len(m.due) == 0 {
		return nil
	}
	list, err := client.NetworkingV1().NetworkPolicies(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil || len(list.Items) == 0 {
		return err
	}
	enforced, err := netpolicy.Installed(ctx, client)
	return cmp.Or(err, refusePolicies(len(list.Items), enforced, m.Cluster.Spec.Network.CNI.NetworkPolicy, m.SuspendPolicies))
}

// refusePolicies lets no policy lose or gain its effect unasked.
func refusePolicies(policies int, enforced bool, wanted inventory.NetworkPolicy, suspend bool) error {
	switch {
	case enforced && wanted != inventory.NetworkPolicyIgnore && !suspend:
		return &failure.ConflictError{
			What: fmt.Sprintf("the cluster enforces NetworkPolicies, and has %d", policies),
			Why:  "they protect no pod on a moved node until all nodes have moved",
			Run:  "the same command with --suspend-policies",
		}
	case !enforced && wanted == "":
		return &failure.ConflictError{
			What: fmt.Sprintf("the cluster does not enforce NetworkPolicies, but has %d", policies),
			Why:  "Cilium would begin to enforce them, which may cut connections",
			Run:  "kubectl get networkpolicies --all-namespaces; then set spec.network.cni.networkPolicy to enforce or ignore",
		}
	}
	return nil
}

// byAddress names the policies that admit pods or nodes by an ipBlock. For Cilium, that matches only
// addresses outside the cluster.
func byAddress(policies []networkingv1.NetworkPolicy, c *inventory.Cluster) (names []string) {
	var inside []netip.Prefix
	for _, stack := range c.Spec.Network.Stacks() {
		inside = append(inside, netip.MustParsePrefix(stack.PodCIDR))
	}
	for _, ih := range c.Nodes() {
		for _, ip := range ih.IPs() {
			inside = append(inside, netip.PrefixFrom(ip, ip.BitLen()))
		}
	}
	reachesInside := func(peer networkingv1.NetworkPolicyPeer) bool {
		block, err := netip.ParsePrefix(ptr.Deref(peer.IPBlock, networkingv1.IPBlock{}).CIDR)
		return err == nil && slices.ContainsFunc(inside, block.Overlaps)
	}
	for _, p := range policies {
		var peers []networkingv1.NetworkPolicyPeer
		for _, rule := range p.Spec.Ingress {
			peers = append(peers, rule.From...)
		}
		for _, rule := range p.Spec.Egress {
			peers = append(peers, rule.To...)
		}
		if slices.ContainsFunc(peers, reachesInside) {
			names = append(names, p.Namespace+"/"+p.Name)
		}
	}
	return names
}

// probeTunnel follows the firewalls' new rules. apply's own preflight probes only the links of new nodes.
func (m *move) probeTunnel() phase.Phase {
	passes := phase.Check{Name: "Cilium's packets to pass between the nodes", Run: func(ctx context.Context) error {
		var all []error
		for _, f := range node.RunPreflight(ctx, m.Session, m.Bundle, false, preflight.Options{ListenAlways: true}).Findings {
			if f.Check == preflight.CheckOverlay && f.Severity != preflight.OK && !f.Ignored {
				all = append(all, &failure.ConflictError{What: f.Host + ": " + f.Seen, Why: "Cilium's tunnel needs that port", Run: "open it in the firewalls and security groups between the nodes"})
			}
		}
		return phase.Final(phase.Join(all...))
	}}
	return phase.Phase{Name: "tunnel", Gate: []phase.Check{passes}, GateTimeout: timing.RestartTimeout}
}
