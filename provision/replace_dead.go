package provision

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
)

// RemoveDeadTarget is ReplaceTarget for dead masters and workers that have no replacement.
func RemoveDeadTarget(c *inventory.Cluster, dead []string) (*inventory.Cluster, ReplaceOptions, error) {
	var o ReplaceOptions
	less := c
	for _, name := range dead {
		if _, err := removable(less, name); err != nil {
			return nil, o, err
		}
		less = withoutHost(less, name)
	}
	o.Lost = notIn(less, c.Spec.Hosts) // in the inventory's order, as ReplaceTarget has them
	return less, o, nil
}

// notIn returns the hosts that c does not list.
func notIn(c *inventory.Cluster, hosts []inventory.Host) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool {
		_, there := c.HostByName(ih.Name)
		return there
	})
}

// ready shows, before any change, the fault tolerance without the dead hosts. Removing
// them never lowers it.
func (r *replacement) ready() phase.Phase {
	return phase.Phase{Name: "ready", GateTimeout: restartGate, Gate: []phase.Check{{Name: "the others to hold quorum without " + r.names(), Run: func(ctx context.Context) error {
		v, err := r.kept.members.Gate(ctx, etcd.Want{What: "before any change", Learners: etcd.AnyLearners, Watch: sayMissing(ctx)}, etcd.PreGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		tellVerdict(ctx, v, "before any change", nil)
		if all := etcd.ProjectInTurn(v, r.operations()...); len(all) > 0 {
			phase.Tell(ctx, withoutThem(r.names(), all[len(all)-1].After))
		}
		return nil
	}}, r.kept.ownBalancers(r.kept.Cluster.Balancers())}}
}

// withoutThem describes quorum after the dead hosts are removed.
func withoutThem(names string, after etcd.Numbers) string {
	text := fmt.Sprintf("without %s: %s", names, after)
	if after.CanLose <= 0 {
		text += "\nwarning: the cluster can lose no master, now or afterwards: add another one to the inventory as soon as you can, and run ha-install apply INVENTORY"
	}
	return text
}

// forgetting updates the remaining hosts after a removal. In a replacement, apply does
// this.
func (r *replacement) forgetting() []phase.Stage {
	before := *r.Cluster
	before.Spec.Hosts = append(before.Spec.Hosts[:len(before.Spec.Hosts):len(before.Spec.Hosts)], r.Lost...)
	return []phase.Stage{
		phase.One(r.kept.makeSecrets()),
		phase.InTurn(newcomersLast(r.kept.Cluster.Balancers(), r.facts), r.kept.balance),
		phase.One(forgetNames(r.kept, &before)),
		phase.One(r.end()),
		phase.One(r.kept.verify()),
	}
}
