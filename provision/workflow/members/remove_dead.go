package members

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
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/templates/timing"
)

// RemoveDeadTarget is ReplaceTarget for dead masters and workers that have no replacement.
func RemoveDeadTarget(c *inventory.Cluster, dead []string) (*inventory.Cluster, ReplaceOptions, error) {
	var o ReplaceOptions
	less := c
	for _, name := range dead {
		if _, err := FindRemovable(less, name); err != nil {
			return nil, o, err
		}
		less = inventory.WithoutHost(less, name)
	}
	o.Lost = inventory.NotIn(less, c.Spec.Hosts) // in the inventory's order, as ReplaceTarget has them
	return less, o, nil
}

// ready shows, before any change, the fault tolerance without the dead hosts. Removing
// them never lowers it.
func (r *replacement) ready() phase.Phase {
	hasQuorum := phase.Check{Name: "the others to hold quorum without " + r.lostNames(), Run: func(ctx context.Context) error {
		v, err := r.remaining.Etcd.Gate(ctx, quorum.Want{
			What: "before any change", Learners: quorum.AnyLearners,
			Watch: gate.ReportWaiting(ctx),
		}, etcd.PreGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		gate.ReportVerdict(ctx, v, "before any change", nil)
		if all := quorum.ProjectRemovals(v, r.operations()...); len(all) > 0 {
			phase.Tell(ctx, describeQuorumAfter(r.lostNames(), all[len(all)-1].After))
		}
		return nil
	}}
	unshared := balancer.Unshared(r.remaining.Session, balancer.Hosts(r.remaining.Cluster))
	return phase.Phase{Name: "ready", GateTimeout: timing.RestartTimeout, Gate: []phase.Check{hasQuorum, unshared}}
}

// describeQuorumAfter describes quorum after the dead hosts are removed.
func describeQuorumAfter(names string, after quorum.Numbers) string {
	text := fmt.Sprintf("without %s: %s", names, after)
	if after.CanLose <= 0 {
		text += "\nwarning: the cluster can lose no master, now or afterwards: " +
			"add another one to the inventory as soon as you can, and run ha-install apply INVENTORY"
	}
	return text
}

// reconfigureRemaining updates the remaining hosts after a removal. In a replacement, apply does
// this.
func (r *replacement) reconfigureRemaining() []phase.Stage {
	before := *r.target.Cluster
	before.Spec.Hosts = slices.Concat(before.Spec.Hosts, r.Lost)
	return phase.List{}.
		Step(node.EnsureSecrets(r.remaining)).
		// A sick balancer must not keep a dead worker in the cluster, which apply would wait for.
		AppendWhen(!onlyWorkers(r.Lost)(), rejoin.UpdateBalancers(r.remaining)...).
		Step(spare.DespiteWebhooks(r.remaining.Session, pruneCertSANs(r.remaining, &before))).
		Step(spare.DespiteWebhooks(r.remaining.Session, r.recordEnd())).
		Step(r.verify())
}

// verify asks nothing of the other nodes if only workers were lost. One of them may be sick, and apply repairs it
// only once the dead ones are gone.
func (r *replacement) verify() phase.Phase {
	p := verifyRemaining(r.remaining)
	if onlyWorkers(r.Lost)() {
		p.Gate = []phase.Check{gate.QuorumWith(r.remaining.Session, quorum.Want{What: "verify", Learners: quorum.AnyLearners})}
	}
	return p
}
