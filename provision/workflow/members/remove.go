package members

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
)

// Remove removes a live host from a running cluster. It drains the host, drops it from the
// balancers, removes its etcd member by ID before stopping it, and wipes it. A later
// apply rejoins the host if the inventory still lists it. Remove needs every host, is
// idempotent and resumes an interrupted run.
func Remove(o RemoveOptions) session.Workflow {
	o.DrainTimeout = cmp.Or(o.DrainTimeout, cordon.DefaultDrainTimeout)
	leaves := func(ih inventory.Host) bool { return ih.Name == o.Host }
	return session.Workflow{Verb: "remove", Includes: leaves, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		r := &removal{current: &node.Kit{Session: s}, RemoveOptions: o}
		leaving := inventory.NotIn(inventory.WithoutHost(s.Cluster, o.Host), s.Cluster.Spec.Hosts)
		keepsMasters := func() bool { return r.leaving.Role != inventory.RoleControlPlane }
		job := session.Job{Without: leaving, KeepsMasters: keepsMasters, Begin: r.begin, Stages: r.stages, Inputs: r.current.PlanInputs}
		return job, requireSurvivors(s, nil, nil)
	}}
}

// begin probes the host's state in the cluster.
func (r *removal) begin(ctx context.Context) (err error) {
	if r.leaving, err = findLeaving(r.current.Cluster, r.Host); err != nil {
		return err
	}
	if err := r.current.Survey(ctx); err != nil {
		return err
	}
	if !r.current.Established {
		return &failure.ConflictError{What: "no master of the inventory is part of a running cluster", Why: "there is no cluster to remove " + r.Host + " from",
			Run: "ha-install reset INVENTORY, if you want to clean the hosts"}
	}
	facts := r.current.Facts[r.Host]
	r.owned = facts.Marker.Cluster == r.current.Cluster.Metadata.Name
	r.released = facts.Marker.RemovedFrom(r.current.Cluster.Metadata.Name) && !facts.Node && !facts.Etcd
	r.remaining = remainingHosts(r.current, []string{r.Host})
	if r.leaving.Role == inventory.RoleLoadBalancer && r.current.Cluster.Balances(r.leaving) && len(r.remaining.Cluster.Balancers()) == 0 {
		return lastBalancer(r.Host) // the others are listed, but not set up
	}
	r.drainer = &cordon.Drainer{
		Session: r.remaining.Session, Owner: removeCordonOwner, Workloads: r.Workloads,
		Options: kube.DrainOptions{Timeout: r.DrainTimeout, Force: r.DeleteUnmanaged},
	}
	if err := r.probeMembership(ctx); err != nil {
		return err
	}
	r.drains, err = r.canDrain(ctx)
	return err
}

// probeMembership looks up the host's etcd member and Node.
func (r *removal) probeMembership(ctx context.Context) (err error) {
	if r.leaving.Role == inventory.RoleControlPlane {
		v, err := r.current.Etcd.Gate(ctx, quorum.Want{What: "probe " + r.Host, Learners: quorum.AnyLearners}, etcd.PreGateBudget)
		if err != nil {
			return err
		}
		if m, ok := v.Find(0, layout.PeerURL(r.leaving)); ok {
			r.member = m
		}
		if err := r.refuseEmptiedMembers(v); err != nil {
			return err
		}
	}
	r.node, err = session.HasNode(ctx, r.remaining.Session, r.Host)
	return err
}

// refuseEmptiedMembers refuses while another member's host was reinstalled: the gates after the removal would not pass.
func (r *removal) refuseEmptiedMembers(v quorum.Verdict) error {
	var emptied []string
	for _, ih := range r.current.Remaining(r.current.Cluster.ControlPlanes()) {
		if m, _ := v.Find(0, layout.PeerURL(ih)); m.ID != 0 && r.current.Facts[ih.Name].Marker.Cluster == "" {
			emptied = append(emptied, ih.Name)
		}
	}
	if len(emptied) == 0 || slices.Equal(emptied, []string{r.Host}) {
		return nil
	}
	return &failure.ConflictError{
		What: "etcd still counts hosts that have lost their files: " + strings.Join(emptied, ", "),
		Why:  "they do not vote, so the cluster must be repaired first",
		Run:  "ha-install replace INVENTORY " + strings.Join(emptied, " "),
	}
}

func (r *removal) stages() []phase.Stage {
	stages := phase.List{}.Step(r.rehearse()).Step(r.ready())
	switch r.leaving.Role {
	case inventory.RoleLoadBalancer:
		return stages.
			Step(node.EnsureSecrets(r.remaining)).
			Append(r.retireBalancer()...).
			Append(rejoin.UpdateBalancers(r.remaining)...).
			Step(r.markRemoved()).
			Step(verifyRemaining(r.remaining)).
			Step(r.wipe())
	case inventory.RoleWorker:
		return stages.
			Append(phase.Chain(r.drain(), r.awaitWorkloads())).
			Step(r.clean()).
			Step(r.deleteNode()).
			Step(r.markRemoved()).
			Step(verifyRemaining(r.remaining)).
			Step(r.wipe())
	}
	return stages.
		Step(node.EnsureSecrets(r.remaining)).
		Step(r.snapshot()).
		Append(phase.Chain(r.drain(), r.awaitWorkloads())).
		Append(r.retireBalancer()...).
		Append(rejoin.UpdateBalancers(r.remaining)...).
		Step(r.removeMember()).
		Step(r.clean()).
		Step(r.deleteNode()).
		Step(pruneCertSANs(r.remaining, r.current.Cluster)).
		Step(r.markRemoved()).
		Step(verifyRemaining(r.remaining)).
		Step(r.wipe())
}

// retireBalancer returns no stage if the leaving host can hold no VIP.
func (r *removal) retireBalancer() phase.List {
	switch s := r.current.Session; {
	case s.Cluster.Balances(r.leaving):
		return phase.List{}.Step(balancer.Retire(s, r.leaving, balancer.OneVIPHolder(r.remaining)))
	case hold.HasKeepalived(s.Cluster, r.leaving): // it would take a former VIP once its peers forget it
		own := slices.DeleteFunc(balancer.RetireFormer(s, s.Cluster).Phases, func(p phase.Phase) bool { return p.Host != r.leaving.Name })
		return phase.List{{Phases: own, Parallel: true}}
	}
	return nil
}
