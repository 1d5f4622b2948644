package reset

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
)

// Workflow takes a backup, then removes the cluster from workers, masters and balancers, in
// that order. It moves keys and etcd's data aside, and deletes them only if the backup can undo
// a mistaken reset. It skips hosts without this cluster's ownership marker.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: "reset", Includes: func(inventory.Host) bool { return true }, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		r := &clusterReset{Kit: &node.Kit{Session: s}, Options: o}
		return session.Job{Begin: r.begin, Stages: r.stages}, s.RequireAll()
	}}
}

func (r *clusterReset) stages() []phase.Stage {
	c := r.Cluster
	return phase.List(r.reportUnlisted()).
		Step(r.backup()).
		Append(r.InParallel(r.owned(c.Workers()), node.Reset)).
		Append(phase.InParallel(r.owned(c.ControlPlanes()), r.resetMaster)).
		Append(r.InParallel(r.owned(r.possibleBalancers()), balancer.Reset)).
		Append(r.wipeHosts()...).
		Append(r.InParallel(r.owned(append(inventory.DedicatedBalancers(c.Spec.Hosts), c.Workers()...)), node.Unmark)).
		Append(r.InParallel(r.owned(c.ControlPlanes()), node.Unmark)) // last: their markers say that a reset is unfinished
}

// possibleBalancers returns the hosts that run a balancer, or may still run one from an earlier
// inventory.
func (r *clusterReset) possibleBalancers() []inventory.Host {
	return slices.DeleteFunc(slices.Clone(r.Cluster.Spec.Hosts), func(ih inventory.Host) bool {
		return ih.Role != inventory.RoleLoadBalancer && !r.Cluster.RunsHAProxy(ih) && !r.seen[ih.Name].balancer
	})
}
