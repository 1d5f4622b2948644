package cordon

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
)

// requestsAtOnce bounds the requests of a step for the whole cluster.
const requestsAtOnce = 64

func (d *Drainer) nodesWhere(ctx context.Context, is func(corev1.Node) bool) (names []string, _ error) {
	nodes, err := session.FetchNodes(ctx, d.Session)
	for _, n := range nodes {
		if is(n) {
			names = append(names, n.Name)
		}
	}
	return names, err
}

// noNode is a Done that holds if no Node is so.
func (d *Drainer) noNode(is func(corev1.Node) bool) func(context.Context) (bool, error) {
	return func(ctx context.Context) (bool, error) {
		names, err := d.nodesWhere(ctx, is)
		return len(names) == 0, err
	}
}

// CordonAll cordons every Node, listed or not, and notes how ready their workloads are. A cordon of somebody
// else stays theirs.
func (d *Drainer) CordonAll() phase.Phase {
	open := func(n corev1.Node) bool { return !n.Spec.Unschedulable }
	return phase.Phase{
		Name: "cordon", Done: d.noNode(open),
		Do: d.Session.WithAPI(func(ctx context.Context, client *kube.Client) error {
			nodes, err := session.FetchNodes(ctx, d.Session)
			if err != nil {
				return err
			}
			nodes = slices.DeleteFunc(nodes, func(n corev1.Node) bool { return !open(n) })
			// All notes come first: an operator may react to the first cordon.
			notes, err := d.notes(ctx, client, nodes)
			if err != nil {
				return err
			}
			return parallel.Each(requestsAtOnce, nodes, func(n corev1.Node) error {
				return client.CordonNoting(ctx, n.Name, d.Owner, notes[n.Name])
			})
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "all Nodes", Text: "take no new pods"}),
	}
}

// UncordonAll lifts the drainer's cordons at the same time.
func (d *Drainer) UncordonAll() phase.Phase {
	ours := func(n corev1.Node) bool { return n.Annotations[kube.CordonedBy] == d.Owner }
	return PastDeadWebhooks(d.Session, phase.Phase{
		Name: "uncordon", Done: d.noNode(ours), After: []string{"start-kubelet"},
		Do: func(ctx context.Context) error {
			nodes, err := session.FetchNodes(ctx, d.Session)
			if err != nil {
				return err
			}
			return lift(ctx, d.Session, slices.DeleteFunc(nodes, func(n corev1.Node) bool { return !ours(n) }))
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "all Nodes", Text: "take pods again, together"}),
	})
}

// AwaitAll is AwaitWorkloads for all Nodes that are in service.
func (d *Drainer) AwaitAll() phase.Phase {
	owed := func(n corev1.Node) bool {
		return n.Annotations[Evicted] != "" && !n.Spec.Unschedulable && d.Session.LeftOut()[n.Name] == nil
	}
	change := phase.Change{Kind: phase.ChangeObject, Name: "all Nodes", Text: "the run ends when their workloads are as ready as before"}
	if d.Workloads.Ignore {
		change.Text = "forget how ready their workloads were"
	}
	return phase.Phase{
		Name: "workloads", Done: d.noNode(owed), Explain: phase.Explains(change),
		Do: func(ctx context.Context) error {
			if _, err := d.awaitOwed(ctx, ""); err != nil {
				return err
			}
			names, err := d.nodesWhere(ctx, owed)
			if err != nil {
				return err
			}
			return despiteDeadWebhooks(ctx, d.Session, func(ctx context.Context) error { return d.forget(ctx, names...) })
		},
		After:   []string{"uncordon"},
		Foresee: phase.Foresees(phase.ToChange, change),
	}
}
