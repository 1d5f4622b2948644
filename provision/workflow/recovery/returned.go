package recovery

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
)

// resetReturned resets masters that returned with data of the old cluster, and moves that data
// aside. It first verifies the new cluster's quorum.
func (rc *recovery) resetReturned() []phase.Stage {
	var returned []inventory.Host
	for i, ih := range rc.fullInventory.ControlPlanes() {
		if rc.facts.masters[i].returned {
			returned = append(returned, ih)
		}
	}
	balances := len(returned) > 0 && rc.Cluster.RunsHAProxy(returned[0])
	return phase.List{}.
		Step(phase.Phase{Name: "quorum", Gate: []phase.Check{rc.newClusterHasQuorum(returned)}}).
		AppendWhen(balances, rc.InParallel(returned, balancer.Reset)). // without the marker, preflight would take it for a stranger's
		Append(rc.InParallel(returned, node.Reset)).
		Append(rc.InParallel(returned, node.Unmark))
}

// newClusterHasQuorum verifies the rebuilt cluster's quorum, ignoring the returned masters.
func (rc *recovery) newClusterHasQuorum(returned []inventory.Host) phase.Check {
	return phase.Check{Name: "quorum of the rebuilt cluster", Run: func(ctx context.Context) error {
		here := rc.Only(func(ih inventory.Host) bool {
			return !slices.ContainsFunc(returned, func(r inventory.Host) bool { return r.Name == ih.Name })
		})
		v, err := here.Etcd.Gate(ctx, quorum.Want{What: "before resetting members of the old cluster", NoSpace: true}, etcd.PreGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		if v.ClusterID != rc.note.After {
			return phase.Final(fmt.Errorf("the masters belong to etcd cluster %s, not to the rebuilt cluster %s", v.ClusterID, rc.note.After))
		}
		gate.ReportVerdict(ctx, v, "before resetting members of the old cluster", nil)
		return nil
	}}
}
