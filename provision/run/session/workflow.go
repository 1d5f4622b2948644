package session

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/state"
)

// Workflow is a verb that changes a cluster. Run and Plan open the same job and walk
// the same stages.
type Workflow struct {
	// Verb names the operation in the lock, the journal and the gatekeeper's table.
	Verb string
	// Outage lets the verb restart a cluster's only master. Without it, the verb refuses.
	Outage *Outage
	// Includes selects the hosts that the verb works on even while they are out of service. It goes on
	// without the others.
	Includes func(inventory.Host) bool
	// IncludesRunning adds the masters that are out of service, but not stopped.
	IncludesRunning bool
	// Needs selects the hosts that the verb cannot do without; nil means all. It goes on without the others
	// if they do not answer.
	Needs func(inventory.Host) bool
	// CanSpare makes the verb a repair, and selects the hosts that it can finish without. Such a host is left
	// out when it fails in a parallel stage or in EachOrLeaveOut, unless that leaves no majority of the
	// masters. The run goes on to its end, and then names the host in its error.
	CanSpare func(inventory.Host) bool
	// Open checks what needs no lock, such as which hosts answer, and returns the job.
	// It releases what it opens through the session's Defer.
	Open func(context.Context, *Session) (Job, error)
}

// Job is one run or one plan of a workflow. Every field is optional.
type Job struct {
	// Hosts are the hosts to lock; nil means all hosts of the session.
	Hosts *Session
	// Without are the hosts of the user's file that the job removes, or knows to be lost.
	Without []inventory.Host
	// Asks notes what the job will ask a host, so that one command can answer it all. See look.Take.
	Asks func(context.Context, inventory.Host, *look.Questions)
	// WarmUp may start connections for Begin in the background, while the gatekeeper reads.
	WarmUp func(context.Context)
	// Begin reads the cluster and decides what to do. A run holds the lock by then.
	Begin func(context.Context) error
	// Safe reports, after Begin, whether the job may go on where the gatekeeper's table limits its verb.
	Safe func() bool
	// KeepsMasters reports, after Begin, that the job stops, adds and removes no master. It may then run
	// while one is out of service.
	KeepsMasters func() bool
	// Stages returns the steps that follow from Begin.
	Stages func() []phase.Stage

	// Then runs the steps that can only be decided after Stages, and Preview returns
	// what a plan shows in their place.
	Then    func(context.Context, *phase.Runner) error
	Preview func(context.Context) ([]phase.Stage, error)

	// Inputs returns what a saved plan depends on besides the inventory, by name.
	Inputs func() (map[string]any, error)
	// Summary describes a repair and the data it loses. A plan shows it instead of
	// evaluating gates, which a broken cluster would fail.
	Summary func() string
	// Objects compares the cluster's objects with those that the job restores. Only a plan calls it, before Summary.
	Objects func(context.Context) *ObjectChanges
}

// Run takes the lock, waits for the steps of an interrupted run, and runs the workflow.
// If approved is not nil and the current plan differs, Run returns a *StalePlanError before
// it changes anything.
func (w Workflow) Run(ctx context.Context, s *Session, approved *Plan, run *phase.Runner) error {
	defer s.cleanUp()
	given := applied.DocumentOf(s.Cluster) // a job may change the session's
	job, err := w.open(ctx, s, run.Notify)
	if err != nil {
		return err
	}
	if approved != nil {
		s.LeaveOut(approved.whyLeftOut()) // if that fails, the plan is stale
	}
	run.Dropouts = s
	defer s.runAfterwards(ctx, run.Notify)
	locked := cmp.Or(job.Hosts, s)
	return locked.WithLock(ctx, w.Verb, run, func(ctx context.Context) error {
		ctx = phase.WithReadings(ctx) // the decision, the approved plan's check and the run read the hosts once
		locked.lookFor(ctx, job)
		if err := locked.awaitEarlierSteps(ctx, run); err != nil {
			return err
		}
		ctx = phase.WithReadings(ctx) // waiting for steps has ended the first ones
		stages, err := w.decide(ctx, s, job, run.Notify)
		if err != nil {
			return err
		}
		if err := w.checkApproved(ctx, s, approved); err != nil {
			return err
		}
		s.copyIdentity(ctx, run.Notify)
		if job.Stages != nil {
			err = run.Run(ctx, stages)
		}
		if err == nil && job.Then != nil {
			err = job.Then(ctx, run)
		}
		if err != nil {
			return s.finish(ctx, run, w.withRemedy(s, err))
		}
		if err := errors.Join(w.remember(ctx, s, given, job.Without), w.forgetAbsences(ctx, s, job.Without)); ctx.Err() != nil {
			return cmp.Or(err, ctx.Err())
		} else if err != nil {
			run.Notify("warning: not all masters have recorded this inventory; the next apply tries again: " + err.Error())
		}
		if err := s.finish(ctx, run, nil); err != nil {
			return errors.Join(w.outcome(s), err)
		}
		return w.outcome(s)
	})
}

// Plan returns what Run would do, or the error it would stop at. Hosts, etcd and the API
// reject every change meanwhile. tell receives notices for the operator; it may be nil.
func (w Workflow) Plan(ctx context.Context, s *Session, tell func(string)) (Plan, error) {
	return w.planWith(ctx, s, phase.Planner{Tell: tell})
}

// open says first if the inventory was superseded, since that may explain whatever follows.
func (w Workflow) open(ctx context.Context, s *Session, tell func(string)) (job Job, err error) {
	s.beginRepair(w.CanSpare)
	s.beginDefaults()
	var last *applied.Record
	var reading sync.WaitGroup
	given := s.Only(func(inventory.Host) bool { return true })
	early := phase.Reusing(phase.WithReadings(ctx))
	s.look(early, s.Cluster.ControlPlanes(), func(_ inventory.Host, q *look.Questions) {
		q.Files = []string{applied.File, state.MaintenanceRecord.Path, state.EndpointRecord.Path}
	})
	reading.Go(func() { last, _ = given.LastApplied(early) }) // the masters that answer stand in
	s.beforeLock = beforeLock{masters: given.readPreconditions(early)}
	var absences bool
	reading.Go(func() { absences = given.hasAbsences(early) })
	err = s.readEndpointChange(early)
	if reading.Wait(); err == nil && absences {
		err = w.leaveOutAbsent(ctx, s)
	}
	if err == nil {
		w.leaveOutUnneeded(s)
		job, err = w.Open(ctx, s)
	}
	if old := last.Superseded(applied.DocumentOf(given.Cluster, job.Without...)); old != nil {
		tell("warning: " + old.String())
		s.beforeLock.superseded = true
	}
	if last != nil {
		s.beforeLock.applied = last.Serial
	}
	return job, err
}

func (w Workflow) checkApproved(ctx context.Context, s *Session, approved *Plan) error {
	if approved == nil {
		return nil
	}
	now, err := w.planWith(ctx, s, phase.Planner{SkipGates: true})
	if err != nil {
		return err
	}
	return approved.CheckUnchanged(now)
}

func (w Workflow) planWith(ctx context.Context, s *Session, planner phase.Planner) (Plan, error) {
	ctx = phase.WithReadings(ctx)
	view := s.only(func(inventory.Host) bool { return true }) // what a plan leaves out, the run does not
	defer view.cleanUp()
	view.lock = nil // a plan counts no changes and reuses no proof of quorum
	view.admission = &admission{}
	view.SetReadOnly()
	tell := planner.Tell
	if tell == nil {
		tell = func(string) {}
	}
	job, err := w.open(ctx, view, tell)
	if err != nil {
		return Plan{}, err
	}
	view.lookFor(ctx, job)
	stages, err := w.decide(ctx, view, job, tell)
	if err != nil {
		return Plan{}, err
	}
	var objects *ObjectChanges
	if job.Objects != nil {
		objects = job.Objects(ctx)
	}
	if job.Summary != nil {
		tell(job.Summary())
		planner = phase.Planner{SkipGates: true, Patient: true}
	}
	if job.Preview != nil {
		rest, err := job.Preview(ctx)
		if err != nil {
			return Plan{}, err
		}
		stages = append(stages, rest...)
	}
	stages = append(stages, view.admission.finalPreview...)
	planner.Dropouts = view
	p, err := newPlan(ctx, cmp.Or(job.Hosts, view).Cluster, job.Inputs, planner, stages)
	p.Objects, p.Unapplied = objects, view.admission.postponed
	return p, err
}

// decide returns the job's steps if the gatekeeper admits it.
func (w Workflow) decide(ctx context.Context, s *Session, j Job, tell func(string)) ([]phase.Stage, error) {
	if j.WarmUp != nil {
		j.WarmUp(ctx)
	}
	warnings, err := w.admit(ctx, s, j)
	if err != nil {
		return nil, err
	}
	for _, text := range warnings {
		tell("warning: " + text)
	}
	if j.Begin != nil {
		if err := j.Begin(ctx); err != nil {
			return nil, err
		}
	}
	if limit := s.Admission().Limit; limit != nil && (j.Safe == nil || !j.Safe()) {
		return nil, limit.Refusal
	}
	if err := j.requireMasters(s); err != nil || j.Stages == nil {
		return nil, err
	}
	return j.Stages(), nil
}
