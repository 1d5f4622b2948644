// Package endpoint moves a running cluster to the inventory's endpoint, in two runs. The first serves
// the new endpoint beside the old one, and moves the cluster's own clients. The second ends the old one.
//
// Both runs are an apply with further steps. In between, the masters' record makes every workflow
// render its files for both endpoints; see inventory.Cluster.WithFormer.
package endpoint

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// Options configure a run.
type Options struct {
	Finish           bool // end the old endpoint
	IgnoreOldClients bool // finish although clients may still use it
}

// proofCleanup lets the first run end on a calm cluster, because users move their clients next. Deleting a
// namespace burdens the API server of the leading controller manager, whose host may also have the VIP.
const proofCleanup = 30 * time.Second

// move is one run of `ha-install migrate endpoint`.
type move struct {
	*node.Kit
	Options
	lacks  timers.Lacks
	change *state.EndpointChange // nil if the cluster has the inventory's endpoint, and no other
	begins bool                  // no earlier run has recorded a change
	both   *inventory.Cluster    // the inventory with both endpoints
	// kubeconfigs are the files to replace, by node. A node whose kubelet must restart has an entry.
	kubeconfigs map[string][]host.File
	restarts    []phase.Stage // of the masters; see followersOfTheName
}

// Workflow begins a change of the endpoint or, with Finish, ends it. Either resumes an interrupted run.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: "migrate endpoint", Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		k, err := node.Open(ctx, s)
		if err != nil {
			return session.Job{}, err
		}
		m := &move{Kit: k, Options: o}
		m.lacks, err = timers.CheckTimers(ctx, s)
		return session.Job{Begin: m.survey, Safe: m.idle, Stages: m.stages, Inputs: k.PlanInputs}, err
	}}
}

// idle reports whether the run has nothing to do.
func (m *move) idle() bool { return m.change == nil && (m.Finish || len(m.kubeconfigs) == 0) }

func (m *move) stages() []phase.Stage {
	switch {
	case m.change != nil && m.Finish:
		return m.finish()
	case m.change != nil:
		return m.begin()
	case !m.Finish && len(m.kubeconfigs) > 0: // nodes that were not listed during the change, or have an older disk
		return apply.Stages(m.Kit, m.lacks, apply.Hooks{
			BeforeBalancers: []phase.Stage{m.certificates(kubeadm.EndpointNames(m.Cluster), nil)},
			BeforeJoin:      append(m.moveNodes(), phase.InParallel(m.Cluster.ControlPlanes(), m.documents)),
		})
	}
	return nil
}

func (m *move) begin() []phase.Stage {
	names := slices.Concat(kubeadm.EndpointNames(m.both), kubeadm.EndpointNames(m.both.Former()))
	hooks := apply.Hooks{
		BeforeBalancers: phase.List{m.record("record", m.change.Stage), m.certificates(names, nil)},
		BeforeJoin: phase.List{}.
			Append(m.moveNodes()...).
			Step(repoint.ConfigMaps(m.Session, m.change.From.Endpoint.Address())).
			Append(phase.InParallel(m.Cluster.ControlPlanes(), m.documents)).
			Step(m.restartProxies()),
		// One DaemonSet rolls out at a time, so that no node replaces several of its network's pods at once.
		BeforePods:      phase.List{}.Step(m.awaitDaemons("network-daemons")),
		BeforeDataPath:  phase.List{}.Step(m.awaitDaemons("daemons")),
		DataPathCleanup: proofCleanup,
	}
	return phase.List{}.
		Step(rehearse.Phase(m.Session, m.work())).
		Append(apply.Stages(m.Kit, m.lacks, hooks)...).
		Append(m.record("moved", state.EndpointMoved)).
		Step(m.advise(m.nextSteps))
}

// finish runs on the inventory alone, so apply's steps take the old endpoint out of every file.
func (m *move) finish() []phase.Stage {
	// A restore or an older disk may have brought the old endpoint back, and the first run cannot be repeated.
	resumes, behind := m.change.Stage == state.EndpointFinishing, len(m.kubeconfigs) > 0
	var migration apply.Migration
	if resumes {
		migration.FormerEndpoint = m.both
	}
	hooks := apply.Hooks{
		Migration: migration,
		BeforeBalancers: phase.List{}.
			Append(m.record("record", state.EndpointFinishing)).
			StepWhen(resumes, repoint.Restored(m.Session)).
			AppendWhen(behind, m.certificates(kubeadm.EndpointNames(m.Cluster), nil)).
			Append(m.restarts...).
			Append(balancer.RetireFormer(m.Session, m.both)),
		BeforeJoin: phase.List{}.
			AppendWhen(behind, m.moveNodes()...).
			Append(m.certificates(nil, kubeadm.EndpointNames(m.both.Former()))).
			Step(repoint.ConfigMaps(m.Session, m.change.From.Endpoint.Address())).
			Append(phase.InParallel(m.Cluster.ControlPlanes(), m.documents)),
	}
	return apply.Stages(m.Kit, m.lacks, hooks).
		Append(phase.InSequence(m.Cluster.ControlPlanes(), m.tidy)).
		Step(m.advise(m.lastSteps))
}

// workersAtOnce bounds how many kubelets restart together. Their pods keep running.
const workersAtOnce = 10

// moveNodes begins only when every node reaches every master through the new endpoint.
func (m *move) moveNodes() []phase.Stage {
	stages := []phase.Stage{phase.InParallel(m.Cluster.Nodes(), m.reach), phase.InSequence(m.Cluster.ControlPlanes(), m.moveNode)}
	for batch := range slices.Chunk(m.Cluster.Workers(), workersAtOnce) {
		stages = append(stages, phase.InParallel(batch, m.moveNode))
	}
	return stages
}
