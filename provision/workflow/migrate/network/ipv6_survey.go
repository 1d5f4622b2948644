package network

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// surveyFamilies returns nil if the cluster has the inventory's networks. It refuses every other
// difference than a new family.
func (m *move) surveyFamilies(ctx context.Context, client *kube.Client) (*addition, error) {
	config, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, layout.KubeadmConfigMap, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	stored, expected := []byte(config.Data[layout.KubeadmConfigKey]), *m.Cluster
	begins := expected.Spec.Network.DualStack() && !repoint.HasBothFamilies(stored)
	if begins {
		expected.Spec.Network.IPv6 = inventory.IPv6Networks{}
	}
	wanted, err := kubeadm.ClusterConfiguration(&expected, true)
	if err == nil {
		err = node.RequireImmutableSettings(stored, wanted)
	}
	a := &addition{move: m, stage: config.Annotations[podnetwork.AddingIPv6], registered: map[string]bool{}}
	masterLacksIt := m.Admission().Has(gatekeeper.AddIPv6) && m.Cluster.Spec.Network.DualStack() // as after a return to an older disk
	if err != nil || !begins && a.stage == "" && !masterLacksIt {
		return nil, err
	}
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	err = phase.Join(a.refuseCluster(), refuseFinalizers(list.Items), refuseOtherServices(ctx, client, m.Cluster.Spec.Network), a.readNodes(ctx, list.Items),
		unlisted.Among(list.Items, m.Cluster).Refuse("their flannel would not start without an IPv6 subnet"))
	if err == nil && a.stage == "" {
		a.masters, err = a.mastersTurns(ctx)
	}
	if n := len(m.Cluster.ControlPlanes()); err == nil && begins && n < controlplane.MinMastersToHarden {
		// Scripts know this refusal as that of the first master's quorum gate.
		return nil, &quorum.Error{
			What: "adding IPv6", Reason: controlplane.TooFewMasters("a restart", n).What, Verdict: m.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}),
			Run: "join more masters first, with ha-install apply INVENTORY",
		}
	}
	return a, err
}

func (a *addition) refuseCluster() error {
	const what, remove = "ha-install cannot add IPv6 to this cluster", "remove spec.network.ipv6 and each ipv6Address"
	switch {
	case a.Cluster.IsAdopted():
		return &failure.ConflictError{What: what, Why: "it is adopted, and its kubelets may get their addresses in other ways", Run: remove}
	case a.running.Cilium || a.running.Flannel == nil:
		return &failure.ConflictError{What: what, Why: "it can add IPv6 only to flannel", Run: remove}
	case a.forward():
		return &failure.ConflictError{
			What: "the inventory adds IPv6 and moves to Cilium", Why: "one run makes one of these changes, and IPv6 must come first",
			Run: "set spec.network.cni back for now, then the same command again",
		}
	}
	return nil
}

// refuseFinalizers protects what a controller deletes with a Node: its volumes, or the machine itself.
func refuseFinalizers(nodes []corev1.Node) error {
	var found []string
	for _, n := range nodes {
		for _, name := range n.Finalizers {
			if name != metav1.FinalizerOrphanDependents && len(n.Spec.PodCIDRs) < 2 {
				found = append(found, name+" on "+n.Name)
			}
		}
	}
	if len(found) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: "Nodes have finalizers: " + strings.Join(found, ", "),
		Why:  "each Node is deleted and made again, and a finalizer's controller may then delete its volumes or its machine",
		Run:  "stop that controller for the time of the change, and remove its finalizer: kubectl edit node NAME",
	}
}

// refuseOtherServices compares with the network that the first restarted API server has stored for good.
func refuseOtherServices(ctx context.Context, client *kube.Client, n inventory.Network) error {
	stored, err := client.NetworkingV1().ServiceCIDRs().Get(ctx, "kubernetes", metav1.GetOptions{})
	if err != nil || len(stored.Spec.CIDRs) < 2 || stored.Spec.CIDRs[1] == netip.MustParsePrefix(n.IPv6.ServiceCIDR).String() {
		return ignoreNotFound(err)
	}
	return &failure.ConflictError{
		What: "an earlier run has given the cluster the service network " + stored.Spec.CIDRs[1], Why: "Kubernetes cannot change it",
		Run: "write it as spec.network.ipv6.serviceCIDR",
	}
}

// readNodes orders the workers before the masters, and an interrupted turn before all.
func (a *addition) readNodes(ctx context.Context, nodes []corev1.Node) error {
	saved, err := session.Gather(ctx, a.Session, a.Cluster.Nodes(), system.Has(layout.SavedNodeFile))
	if err != nil {
		return err
	}
	for _, ih := range slices.Concat(a.Cluster.Workers(), a.Cluster.ControlPlanes()) {
		inTurn := saved[ih.Name]
		switch i := slices.IndexFunc(nodes, func(n corev1.Node) bool { return n.Name == ih.Name }); {
		case inTurn && (i < 0 || nodes[i].DeletionTimestamp != nil):
			a.missing = append(a.missing, ih)
		case i < 0:
			return &failure.ConflictError{What: ih.Name + " has no Node", Why: "somebody has deleted it", Run: "as root on " + ih.Name + ": systemctl restart kubelet"}
		case !inTurn:
			a.registered[ih.Name] = len(nodes[i].Spec.PodCIDRs) > 1 && reportsIPv6(&nodes[i], ih)
			inTurn = nodes[i].Annotations[kube.CordonedBy] == verb
		}
		if inTurn {
			a.order = slices.Insert(a.order, 0, ih)
		} else {
			a.order = append(a.order, ih)
		}
	}
	return nil
}

func reportsIPv6(n *corev1.Node, ih inventory.Host) bool {
	return slices.Contains(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ih.IPOf(inventory.IPv6).String()})
}
