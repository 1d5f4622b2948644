package apply

import (
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/step/node"
)

// liftStrayHolds lets the steps that follow start the daemons of a host that a repair has left stopped.
func liftStrayHolds(k *node.Kit) phase.Stage {
	held := slices.DeleteFunc(slices.Clone(k.Cluster.Spec.Hosts), func(ih inventory.Host) bool {
		return !slices.Contains(k.Admission().StrayHolds, ih.Name)
	})
	return phase.InParallel(held, func(ih inventory.Host) phase.Phase { return hold.Lift(k.Session, ih) })
}
