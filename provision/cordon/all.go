package cordon

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

// requestsAtOnce bounds the requests of a step for the whole cluster.
const requestsAtOnce = 64

func forEach[T any](items []T, f func(T) error) error {
	var all errgroup.Group
	all.SetLimit(requestsAtOnce)
	for _, item := range items {
		all.Go(func() error { return f(item) })
	}
	return all.Wait()
}

func nodesWhere(ctx context.Context, client *kube.Client, is func(corev1.Node) bool) (names []string, _ error) {
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, n := range list.Items {
		if is(n) {
			names = append(names, n.Name)
		}
	}
	return names, nil
}

// noNode is a Done that holds if no Node is so.
func (d *Drainer) noNode(is func(corev1.Node) bool) func(context.Context) (bool, error) {
	return session.FromAPI(d.Session, func(ctx context.Context, client *kube.Client) (bool, error) {
		names, err := nodesWhere(ctx, client, is)
		return len(names) == 0, err
	})
}

// CordonAll cordons every Node, listed or not, and notes how ready their workloads are. A cordon of somebody
// else stays theirs.
func (d *Drainer) CordonAll() phase.Phase {
	open := func(n corev1.Node) bool { return !n.Spec.Unschedulable }
	return phase.Phase{
		Name: "cordon", Done: d.noNode(open),
		Do: d.Session.WithAPI(func(ctx context.Context, client *kube.Client) error {
			names, err := nodesWhere(ctx, client, open)
			if err != nil {
				return err
			}
			notes := make([]map[string]string, len(names)) // all come first: an operator may react to the first cordon
			err = forEach(names, func(name string) (err error) {
				notes[slices.Index(names, name)], err = d.note(ctx, client, name)
				return err
			})
			if err != nil {
				return err
			}
			return forEach(names, func(name string) error {
				return client.CordonNoting(ctx, name, d.Owner, notes[slices.Index(names, name)])
			})
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "all Nodes", Text: "take no new pods"}),
	}
}

// UncordonAll lifts the drainer's cordons at the same time.
func (d *Drainer) UncordonAll() phase.Phase {
	ours := func(n corev1.Node) bool { return n.Annotations[kube.CordonedBy] == d.Owner }
	return phase.Phase{
		Name: "uncordon", Done: d.noNode(ours), After: []string{"start-kubelet"},
		Do: d.Session.WithAPI(func(ctx context.Context, client *kube.Client) error {
			names, err := nodesWhere(ctx, client, ours)
			return cmp.Or(err, forEach(names, func(name string) error {
				_, err := client.Uncordon(ctx, name, d.Owner)
				return err
			}))
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "all Nodes", Text: "take pods again, together"}),
	}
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
		Do: d.Session.WithAPI(func(ctx context.Context, client *kube.Client) error {
			if _, err := d.awaitOwed(ctx, ""); err != nil {
				return err
			}
			names, err := nodesWhere(ctx, client, owed)
			return cmp.Or(err, d.forget(ctx, names...))
		}),
		After: []string{"uncordon"},
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, []phase.Change{change}, nil
		},
	}
}
