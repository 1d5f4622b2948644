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
		if k.Admission().StaleTaint(*n) { // it goes with the first cordons, because it keeps the pod network's own pod away
			owners = append(owners, gatekeeper.ShutdownCordon)
		}
	}
	return owners
}

// liftShutdownCordons goes first, because these cordons keep all pods Pending, and a host that cannot be repaired
// must not prolong that.
func liftShutdownCordons(k *node.Kit, owners []string) phase.List {
	return phase.List{}.StepWhen(slices.Contains(owners, gatekeeper.ShutdownCordon), cordon.LiftStale(k.Session, gatekeeper.ShutdownCordon))
}

// liftOtherCordons goes once the pods work, because such a cordon may be on a Node that failed its proof.
func liftOtherCordons(k *node.Kit, owners []string) phase.List {
	others := slices.ContainsFunc(owners, func(by string) bool { return by != gatekeeper.ShutdownCordon })
	return phase.List{}.StepWhen(others, cordon.LiftStale(k.Session))
}
