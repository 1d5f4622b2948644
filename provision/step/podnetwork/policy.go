package podnetwork

import (
	"context"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
)

// policyStep installs, updates or removes the firewall that enforces NetworkPolicies.
type policyStep struct {
	kit   *node.Kit
	state netpolicy.State
}

// ReconcilePolicy must run before a new cluster is marked as established. A
// resumed run could not tell it from an old cluster afterwards.
func ReconcilePolicy(k *node.Kit, newCluster bool) phase.Phase {
	p := policyStep{k, netpolicy.State{New: newCluster, Image: netpolicy.Image(k.Cluster.Spec.Network.CNI, k.Bundle.WorkerImages())}}
	return phase.Phase{Name: "network-policy", Done: p.done, Do: k.WithAPI(p.do), After: []string{"init"}, Explain: p.explain, Foresee: p.predict}
}

func (p policyStep) decide(ctx context.Context) (_ netpolicy.Action, err error) {
	p.state.Installed, err = session.FromAPI(p.kit.Session, netpolicy.Installed)(ctx)
	return netpolicy.Decide(p.kit.Cluster.Spec.Network.CNI, p.state), err
}

func (p policyStep) install() phase.Phase {
	return applyObjects(p.kit.Session, "network-policy", keepingImages(p.kit, func() ([]*unstructured.Unstructured, error) {
		return netpolicy.Objects(p.kit.Cluster, p.state.Image)
	}))
}

func (p policyStep) done(ctx context.Context) (bool, error) {
	action, err := p.decide(ctx)
	switch {
	case err != nil:
		return false, err
	case action == netpolicy.Install:
		return p.install().Done(ctx)
	case action == netpolicy.Ask:
		return true, p.kit.WithAPI(warnUnenforcedPolicies)(ctx)
	}
	return action == netpolicy.Leave, nil
}

func (p policyStep) do(ctx context.Context, client *kube.Client) error {
	action, err := p.decide(ctx)
	if err != nil {
		return err
	}
	if action == netpolicy.Install {
		return p.install().Do(ctx)
	}
	if err := p.kit.RequireNoneLeftOut(); err != nil { // no later run would remove its rules
		return err
	}
	nodes := p.kit.Cluster.Nodes()
	return netpolicy.Uninstall(ctx, client, inventory.HostNames(nodes), func(ctx context.Context) error {
		return p.kit.Each(ctx, nodes, func(ctx context.Context, _ inventory.Host, h host.Host) error {
			return system.RunAll(ctx, h, netpolicy.FlushCommandFor(p.kit.Cluster.Spec.Network))
		})
	})
}

func (p policyStep) explain(ctx context.Context) ([]phase.Change, error) {
	action, err := p.decide(ctx)
	changes := explainPolicy(action)
	if p.kit.Cluster.Spec.Network.CNI.Plugin == inventory.CNICilium {
		changes[0].Text = "removed with its rules: NetworkPolicies are left to Cilium"
	}
	return changes, err
}

func (p policyStep) predict(context.Context, []string) (phase.State, []phase.Change, error) {
	switch {
	case !p.state.New: // a backup decides what is installed
		return phase.NotKnown, nil, nil
	case netpolicy.Decide(p.kit.Cluster.Spec.Network.CNI, p.state) == netpolicy.Install:
		return phase.ToChange, explainPolicy(netpolicy.Install), nil
	}
	return phase.AlreadyDone, nil, nil
}

func explainPolicy(action netpolicy.Action) []phase.Change {
	text := "applied: it enforces NetworkPolicies"
	if action == netpolicy.Remove {
		text = "removed with its rules: NetworkPolicies have no effect afterwards"
	}
	return []phase.Change{{Kind: phase.ChangeObject, Name: "DaemonSet kube-system/" + netpolicy.Name, Text: text}}
}

func warnUnenforcedPolicies(ctx context.Context, client *kube.Client) error {
	policies, err := client.NetworkingV1().NetworkPolicies(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	phase.Tell(ctx, fmt.Sprintf(`this cluster does not enforce NetworkPolicies; it has %d
  review them: kubectl get networkpolicies --all-namespaces
  then set spec.network.cni.networkPolicy to enforce or ignore`, len(policies.Items)))
	return nil
}
