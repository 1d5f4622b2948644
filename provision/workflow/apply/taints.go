package apply

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
)

// cordonOwner marks the cordon of a Node that is about to get a taint.
const cordonOwner = "apply"

// needsEviction also finds a Node whose turn was interrupted. n is nil if the host has none.
func needsEviction(c *inventory.Cluster, ih inventory.Host, n *corev1.Node) bool {
	return n != nil && (node.RelabelingOf(c, ih, n).Expels() || n.Annotations[kube.CordonedBy] == cordonOwner)
}

// labels gives all Nodes their labels and taints at once, except those that get a NoExecute taint. They
// come last, one at a time, and their pods leave by evictions first.
func labels(k *node.Kit, patience cordon.Patience) []phase.Stage {
	expels := func(ih inventory.Host) bool { return k.Facts[ih.Name].Expels }
	stages := []phase.Stage{k.InParallel(slices.DeleteFunc(k.Cluster.Nodes(), expels), node.Labels)}
	for _, ih := range where(k, k.Cluster.Nodes(), func(f node.HostFacts) bool { return f.Expels }) {
		var change node.Relabeling
		drainer := &cordon.Drainer{Session: k.Session, Owner: cordonOwner, Workloads: patience, Options: kube.DrainOptions{
			Timeout: cordon.DefaultDrainTimeout, Only: func(p corev1.Pod) bool { return change.Deletes(p) },
		}}
		read := func(ctx context.Context) (node.Relabeling, error) {
			n, err := session.FetchNode(ctx, k.Session, ih.Name)
			if err != nil {
				return node.Relabeling{}, err
			}
			return node.RelabelingOf(k.Cluster, ih, n), nil
		}
		drain := drainer.Drain(ih.Name)
		evict := drain.Do
		drain.Done = func(ctx context.Context) (bool, error) {
			now, err := read(ctx)
			return err == nil && !now.Expels(), err
		}
		drain.Do = func(ctx context.Context) (err error) {
			if change, err = read(ctx); err != nil {
				return err
			}
			return evict(ctx)
		}
		drain.Explain = phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "Node " + ih.Name, Text: "takes no new pods, while those that its new taint would delete are asked to leave"})
		stages = append(stages, phase.Chain(drain, node.Labels(k, ih), drainer.Uncordon(ih), drainer.AwaitWorkloads(ih.Name)))
	}
	return stages
}
