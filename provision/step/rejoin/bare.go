package rejoin

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/step/node"
)

// JoinLater is the way out for work whose inventory apply would refuse.
const JoinLater = "remove them from the inventory for now; ha-install apply INVENTORY joins them afterwards"

// RequireJoined refuses work that joins no node while one is bare.
func RequireJoined(k *node.Kit, why, run string) error {
	_, bare := k.SplitByInService(k.Remaining(k.Cluster.Nodes()))
	return RefuseBare(bare, why, run)
}

// RefuseBare returns nil if there are no such hosts.
func RefuseBare(bare []inventory.Host, why, run string) error {
	if len(bare) == 0 {
		return nil
	}
	return &failure.ConflictError{What: "these hosts belong to no running cluster yet: " + strings.Join(inventory.HostNames(bare), ", "), Why: why, Run: run}
}

// GoOnWithoutBare leaves out those of the hosts that have nothing of the cluster. apply sets them up later.
func GoOnWithoutBare(k *node.Kit, hosts []inventory.Host, except ...string) {
	_, bare := k.SplitByInService(k.Remaining(hosts))
	for _, ih := range bare {
		if !slices.Contains(except, ih.Name) && (ih.Role != inventory.RoleLoadBalancer || !k.Facts[ih.Name].Balances) {
			k.GoOnWithout(ih.Name, "it is not part of the cluster")
		}
	}
}
