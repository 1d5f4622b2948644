package apply

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
)

// staleCordons returns the marks of our cordons whose operation is over. It leaves out those that a step of
// apply lifts anyway.
func staleCordons(k *node.Kit, nodes map[string]*corev1.Node) (owners []string) {
	for _, n := range nodes {
		by := n.Annotations[kube.CordonedBy]
		if k.Admission().StaleCordon(k.Cluster, *n) && by != cordonOwner && by != "remove" {
			owners = append(owners, by)
		}
	}
	return owners
}

// liftingCordons adds the steps for stale cordons. Those of a shutdown go first, because they keep all pods
// Pending, and a host that cannot be repaired must not prolong that. Any other may be on a Node that
// failed its proof, so it goes once the pods work.
func (h Hooks) liftingCordons(k *node.Kit, owners []string) Hooks {
	if slices.Contains(owners, gatekeeper.ShutdownCordon) {
		h.AfterMarking = append(h.AfterMarking, phase.One(cordon.LiftStale(k.Session, gatekeeper.ShutdownCordon)))
	}
	if slices.ContainsFunc(owners, func(by string) bool { return by != gatekeeper.ShutdownCordon }) {
		h.Last = append([]phase.Stage{phase.One(cordon.LiftStale(k.Session))}, h.Last...)
	}
	return h
}
