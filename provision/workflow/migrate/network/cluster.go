package network

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/cilium"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/templates/timing"
)

// installBesideFlannel starts Cilium's operator. Agents start only on the nodes that have moved already.
func (m *move) installBesideFlannel() phase.Phase {
	p := addons.InstallNetwork(m.Kit, "cilium-beside-flannel", func(ctx context.Context) (*addonsource.Source, error) {
		return inputs.NetworkChart(ctx, m.Session, m.Bundle, cilium.BesideFlannel())
	})
	install, explain := p.Do, p.Explain
	p.Do = m.WithAPI(func(ctx context.Context, client *kube.Client) error {
		if err := m.labelAll(ctx, client, nodeState.onCilium); err != nil {
			return err
		}
		return install(ctx)
	})
	p.Explain = func(ctx context.Context) ([]phase.Change, error) {
		changes, err := explain(ctx)
		if err != nil {
			return nil, err
		}
		noticed, err := session.FromAPI(m.Session, m.whatPodsNotice)(ctx)
		return append(changes, noticed...), err
	}
	p.Gate, p.GateTimeout = []phase.Check{podnetwork.OperatorRuns(m.Session)}, timing.RestartTimeout
	return p
}

func (m *move) labelAll(ctx context.Context, client *kube.Client, moved func(nodeState) bool) error {
	return m.Each(ctx, m.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		return setLabel(ctx, client, ih.Name, moved(m.nodes[ih.Name]))
	})
}

func (m *move) whatPodsNotice(ctx context.Context, client *kube.Client) ([]phase.Change, error) {
	all := []phase.Change{{Kind: phase.ChangeRestart, Name: "all pods", Text: "at least once, node by node; they keep reaching each other, and stay in " + m.Cluster.Spec.Network.PodCIDRs()}}
	if m.Cluster.Spec.Network.CNI.NetworkPolicy == inventory.NetworkPolicyIgnore {
		return all, nil
	}
	all = append(all, phase.Change{Kind: phase.ChangeObject, Name: "NetworkPolicies", Text: "protect no pod on a moved node until all nodes have moved"})
	policies, err := client.NetworkingV1().NetworkPolicies(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, name := range byAddress(policies.Items, m.Cluster) {
		all = append(all, phase.Change{Kind: phase.ChangeObject, Name: "NetworkPolicy " + name, Text: "will admit no pod and no node by its ipBlock, only addresses outside the cluster"})
	}
	return all, nil
}

// stopFlannel waits for its pods to end, which would make their links and rules again.
func (m *move) stopFlannel() phase.Phase {
	return phase.Phase{
		Name: "stop-flannel",
		Do: m.WithAPI(func(ctx context.Context, client *kube.Client) error {
			if err := client.AppsV1().DaemonSets(flannel.Namespace).Delete(ctx, flannel.DaemonSet, metav1.DeleteOptions{}); ignoreNotFound(err) != nil {
				return err
			}
			return m.awaitGone(ctx, "flannel to stop", flannel.Namespace, metav1.ListOptions{}, ofDaemonSet(flannel.DaemonSet))
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: "DaemonSet " + flannelTraits.Agent.String(), Text: "from here on, the cluster cannot go back"}),
	}
}

func (m *move) cleanHost(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "clean-flannel", Host: ih.Name,
		Do: m.onNode(ih, func(t turn) []step { return []step{t.run(netplugin.Flannel{}.RemoveCommand()...)} }),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: "flannel's links, rules and files",
			Text: "connections that the host itself has opened through them end"}),
	}
}

// forgetFlannel deletes its ConfigMap last, which marks the move as unfinished. The namespace may hold
// objects of the user's.
func (m *move) forgetFlannel() phase.Phase {
	return phase.Phase{
		Name: "forget-flannel",
		Do: m.WithAPI(func(ctx context.Context, c *kube.Client) error {
			if err := m.labelAll(ctx, c, func(nodeState) bool { return false }); err != nil {
				return err
			}
			for _, remove := range []func(context.Context, string, metav1.DeleteOptions) error{
				c.RbacV1().ClusterRoleBindings().Delete, c.RbacV1().ClusterRoles().Delete,
				c.CoreV1().ServiceAccounts(flannel.Namespace).Delete, c.CoreV1().ConfigMaps(flannel.Namespace).Delete,
			} {
				if err := remove(ctx, flannel.ConfigMap, metav1.DeleteOptions{}); ignoreNotFound(err) != nil { // all have one name
					return err
				}
			}
			phase.Tell(ctx, "the cluster runs on Cilium. Older backups hold flannel, so take a new one: ha-install backup create INVENTORY")
			return nil
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: "flannel's other objects", Text: "its namespace stays"}),
	}
}

func (m *move) removeCilium() phase.Phase {
	return phase.Phase{
		Name:    "remove-cilium",
		Do:      func(ctx context.Context) error { return addons.RemoveNetwork(ctx, m.Kit, cilium.Release) },
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: "Helm release kube-system/" + cilium.Release, Text: "its definitions and its namespace for Secrets stay"}),
	}
}
