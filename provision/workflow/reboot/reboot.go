// Package reboot reboots hosts one at a time, and installs their distribution's updates on the way. It also
// has the verbs that split a reboot in two: for one host with maintenance, and for all with shutdown and start.
package reboot

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rehearse"
)

// DefaultTimeout leaves a server's firmware the time to test its memory.
const DefaultTimeout = 20 * time.Minute

// verb also marks the workflow's cordons.
const verb = "reboot"

// Options configure a reboot.
type Options struct {
	Hosts     []string      // names; none means all
	IfNeeded  bool          // reboot only a host that asks for it, or has a newer kernel
	OSUpgrade bool          // install the distribution's updates first
	Script    []byte        // a program that root runs on each host, after the updates; nil for none
	Window    Window        // when a host's turn may begin
	Timeout   time.Duration // for a host to come back
	Drain     kube.DrainOptions
	Workloads cordon.Patience // how long the next host waits for the workloads that a drain evicted
	Without   []string        // workers to leave out
}

// rollingReboot is one run.
type rollingReboot struct {
	*node.Kit
	Options
	drainer *cordon.Drainer
	record  record
	begun   string // the host whose turn it is
}

// Workflow reboots the hosts. If a run on the same hosts was interrupted, it finishes that one.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: verb, Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		if err := s.LeaveOutByName(o.Without); err != nil {
			return session.Job{}, err
		}
		r := &rollingReboot{Options: o, drainer: &cordon.Drainer{Session: s, Owner: verb, Options: o.Drain, Workloads: o.Workloads}}
		job, err := node.OnRunningCluster(verb, r.decide).Open(ctx, s)
		job.KeepsMasters = func() bool { return !slices.ContainsFunc(r.waiting(), isMaster) }
		job.Safe = func() bool { return r.startsNoStandby(ctx) }
		return job, err
	}}
}

func (r *rollingReboot) decide(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
	r.Kit = k
	if err := r.begin(ctx); err != nil {
		return nil, err
	}
	if err := r.requireBalancers(); err != nil {
		return nil, err
	}
	if err := r.requireOutageAccepted(ctx); err != nil {
		return nil, err
	}
	return append(r.stages(r.workAhead(ctx)), r.adviseCatchUp()...), nil
}

func (r *rollingReboot) stages(work rehearse.Work) []phase.Stage {
	if len(r.record.Turns) == 0 {
		return nil
	}
	stages := []phase.Stage{phase.One(rehearse.Phase(r.Session, work))}
	if r.OSUpgrade {
		stages = append(stages, phase.InParallel(r.waiting(), r.refresh))
	}
	stages = append(stages, phase.One(r.startRecord()))
	for _, ih := range r.waiting() {
		stages = append(stages, r.turnOf(ih))
	}
	return append(stages, phase.One(controlplane.Verify(r.Kit)), phase.One(r.removeRecord()))
}

// turnOf takes a host out of service, reboots it, and proves that it is back.
func (r *rollingReboot) turnOf(ih inventory.Host) phase.Stage {
	return phase.Stage{Phases: slices.Concat(
		when(isNode(ih), r.drain(ih)),
		r.outOfService(ih),
		when(isNode(ih), verifyPods(r.Session, ih), r.drainer.Uncordon(ih), r.drainer.AwaitWorkloads(ih.Name)),
		[]phase.Phase{r.recordFinished(ih)},
	)}
}

func when(wanted bool, phases ...phase.Phase) []phase.Phase {
	if !wanted {
		return nil
	}
	return phases
}

func isMaster(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }

func isNode(ih inventory.Host) bool { return ih.Role != inventory.RoleLoadBalancer }
