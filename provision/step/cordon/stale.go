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

// LiftStale lifts those of our cordons and taints whose operation is over, as the gatekeeper found it. With owners, it
// lifts only their cordons. A caller that replaces etcd's data names that step in After.
func LiftStale(s *session.Session, owners ...string) phase.Phase {
	cordonStays := func(n corev1.Node) bool {
		wanted := len(owners) == 0 || slices.Contains(owners, n.Annotations[kube.CordonedBy])
		return !wanted || !s.Admission().StaleCordon(s.Cluster, n)
	}
	taintStays := func(n corev1.Node) bool { return !s.Admission().StaleTaint(n) }
	return PastDeadWebhooks(s, phase.Over(phase.Phase{Name: "stale-cordons"}, phase.Items[corev1.Node]{
		Due: func(ctx context.Context) ([]corev1.Node, error) {
			nodes, err := session.FetchNodes(ctx, s)
			return slices.DeleteFunc(slices.Clone(nodes), func(n corev1.Node) bool { return cordonStays(n) && taintStays(n) }), err
		},
		Do: func(ctx context.Context, due []corev1.Node) error {
			for _, n := range slices.DeleteFunc(slices.Clone(due), taintStays) {
				if err := liftTaint(s, n.Name)(ctx); err != nil {
					return err
				}
			}
			return lift(ctx, s, slices.DeleteFunc(slices.Clone(due), cordonStays))
		},
		Explain: func(n corev1.Node) phase.Change {
			if cordonStays(n) {
				return explainLiftedTaint(n.Name)
			}
			text := "takes pods again; its cordon is from an earlier " + n.Annotations[kube.CordonedBy]
			return phase.Change{Kind: phase.ChangeObject, Name: "Node " + n.Name, Text: text}
		},
	}))
}

// lift uncordons the Nodes at the same time, each in the name of the operation that cordoned it.
func lift(ctx context.Context, s *session.Session, nodes []corev1.Node) error {
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return err
	}
	return parallel.Each(requestsAtOnce, nodes, func(n corev1.Node) error {
		_, err := client.Uncordon(ctx, n.Name, n.Annotations[kube.CordonedBy])
		return err
	})
}
