// Package network moves a running cluster from flannel to Cilium, or adds IPv6 to it, one node at a time.
// The files ipv6*.go have the latter.
//
// flannel runs on every node until the end, and carries all packets to and from the nodes that have not
// moved. Cilium runs only on the others; see cilium.BesideFlannel. There is no record of the move: the
// hosts and the Nodes' labels say how far it has come.
package network

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates/timing"
)

// verb also marks the workflow's cordons.
const verb = "migrate network"

// Options configure a run.
type Options struct {
	SuspendPolicies bool // go on although NetworkPolicies protect no pod of a moved node until the end
	Drain           kube.DrainOptions
	Workloads       cordon.Patience
}

// move is one run of `ha-install migrate network`.
type move struct {
	*node.Kit
	Options
	lacks   timers.Lacks
	drainer *cordon.Drainer
	running podnetwork.Running
	// flannelRuns is false once its DaemonSet is deleted. There is no way back from then on.
	flannelRuns bool
	nodes       map[string]nodeState
	due         []inventory.Host // whose turn has not finished, in order
	ipv6        *addition        // nil unless the run adds IPv6
}

// Workflow moves the cluster to Cilium or adds IPv6, or resumes that. With flannel in the inventory, it
// takes an unfinished move back.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: verb, Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		if err := s.RequireTunnels(ctx, s.Cluster.Nodes()); err != nil {
			return session.Job{}, err
		}
		k, err := node.Open(ctx, s)
		if err != nil {
			return session.Job{}, err
		}
		m := &move{Kit: k, Options: o, drainer: &cordon.Drainer{Session: s, Owner: verb, Options: o.Drain, Workloads: o.Workloads}}
		m.lacks, err = timers.CheckTimers(ctx, s)
		return session.Job{Begin: m.survey, Stages: m.stages, Inputs: k.PlanInputs}, err
	}}
}

func (m *move) forward() bool { return m.Cluster.Spec.Network.CNI.Plugin == inventory.CNICilium }

func (m *move) finished() bool { return m.running.Flannel == nil || !m.forward() && !m.running.Cilium }

func (m *move) stages() []phase.Stage {
	switch {
	case m.ipv6 != nil:
		return m.ipv6.stages()
	case m.finished():
		return nil
	case m.forward():
		return m.toCilium()
	}
	return m.backToFlannel()
}

// toCilium is an apply, which brings the images, opens the firewalls, and at last gives Cilium its own values.
func (m *move) toCilium() []phase.Stage {
	hooks := apply.Hooks{
		Migration:    apply.Migration{PodNetwork: true},
		AfterMarking: phase.List{}.StepWhen(len(m.due) > 0, m.probeTunnel()),
		BeforeJoin: phase.List{}.
			StepWhen(len(m.due) > 0, m.installBesideFlannel()).
			Append(m.turns(m.joinCilium)...).
			Step(m.stopFlannel()).
			Append(phase.InParallel(m.Cluster.Nodes(), m.cleanHost)),
	}
	return phase.List{}.
		Step(m.rehearse()).
		Append(apply.Stages(m.Kit, m.lacks, hooks)...).
		Step(m.forgetFlannel())
}

func (m *move) backToFlannel() []phase.Stage {
	return phase.List{}.
		Step(m.rehearse()).
		Append(m.turns(m.joinFlannel)...).
		Step(m.removeCilium()).
		Step(podnetwork.VerifyPods(m.Session))
}

// turns changes the pod network of each node that is due.
func (m *move) turns(join func(inventory.Host) phase.Phase) []phase.Stage {
	return m.whileDrained(m.due, func(ih inventory.Host) phase.Phase {
		p := join(ih)
		p.Done = func(context.Context) (bool, error) { return m.arrived(ih), nil }
		return p
	})
}

// whileDrained empties one node after the other, changes it, and lets it take pods again.
func (m *move) whileDrained(nodes []inventory.Host, changeOf func(inventory.Host) phase.Phase) (stages []phase.Stage) {
	for _, ih := range nodes {
		drain, change := m.drainer.Drain(ih.Name), changeOf(ih)
		drain.Done, change.Host, change.GateTimeout = change.Done, ih.Name, timing.RestartTimeout
		stages = append(stages, phase.Chain(drain, change, m.drainer.Uncordon(ih), m.drainer.AwaitWorkloads(ih.Name)))
	}
	return stages
}

// rehearse asks no readiness of the nodes once the move has begun: going on, or back, may be what repairs them.
func (m *move) rehearse() phase.Phase {
	work := rehearse.Work{Drainer: m.drainer, Drains: inventory.HostNames(slices.DeleteFunc(slices.Clone(m.due), m.arrived)), ConfigMaps: true}
	if !m.running.Cilium {
		work.Ready = inventory.HostNames(m.due)
	}
	return rehearse.Phase(m.Session, work)
}
