package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/spare"
)

// Workflow restores quorum on the reachable masters with the least data loss, then joins
// bare ones. It resumes an interrupted run. If the cluster has quorum, it only joins the
// masters that do not vote. Before rebuilding etcd, it returns *ConflictError unless every
// unreachable master and balancer is declared lost, and *AliveError if one responds to a
// probe. It finishes without the hosts that are sick, and names them in its error.
func Workflow(o Options) session.Workflow {
	open := func(_ context.Context, s *session.Session) (session.Job, error) {
		rc, err := newRecovery(s, o)
		if err != nil {
			return session.Job{}, err
		}
		// Each step of a recovery changes what the next one finds, so there is no fixed list.
		return session.Job{
			Hosts: rc.Session, Begin: rc.begin, Safe: rc.mayGoOn, Then: rc.noLateRefusal(rc.execute), Preview: rc.preview,
			Inputs: rc.PlanInputs, Summary: rc.summary,
		}, nil
	}
	return session.Workflow{Verb: "recover", Includes: notWorker, CanSpare: spare.NotMaster, Open: open}
}

// Plan returns what the workflow would do, and by which way. tell receives the
// observed state and the expected data loss.
func Plan(ctx context.Context, s *session.Session, o Options, tell func(string)) (session.Plan, Way, error) {
	var way Way
	o.planned = &way
	p, err := Workflow(o).Plan(ctx, s, tell)
	return p, way, err
}

// newRecovery narrows the session to the reachable hosts.
func newRecovery(s *session.Session, o Options) (*recovery, error) {
	if len(s.Connected(s.Cluster.ControlPlanes())) == 0 {
		if err := s.RequireMasters(); err != nil {
			return nil, err
		}
	}
	here := s.ConnectedSubset()
	here.ExpectMembers(s.Cluster)
	return &recovery{Kit: &node.Kit{Session: here}, Options: o, fullInventory: s.Cluster}, nil
}

func notWorker(ih inventory.Host) bool { return ih.Role != inventory.RoleWorker }

// begin refuses while a master that was stopped on purpose could simply return.
func (rc *recovery) begin(ctx context.Context) error {
	snapshot.FetchAtEnd(rc.Session, rc.Backup)
	rc.Defer(func() { rc.TakeForSilent(nil) })
	found := rc.Admission()
	for _, ih := range rc.Cluster.ControlPlanes() {
		if a, out := found.AbsenceOf(ih.Name); out && !a.Runs && found.Note == nil {
			return found.ShortOfMaster
		}
	}
	rc.moved = found.Has(gatekeeper.AddressChange)
	if rc.moved && found.Note == nil {
		return found.Limit.Refusal
	}
	if rc.moved && len(found.Moved) < len(rc.Cluster.ControlPlanes()) {
		rc.atOldAddress = found.Moved
	}
	return rc.assess(ctx)
}

// assess probes every member and data directory, and chooses the way.
func (rc *recovery) assess(ctx context.Context) (err error) {
	rc.TakeForSilent(nil)
	requireDead, stop := rc.probeLost(ctx)
	defer stop()
	var reads sync.WaitGroup
	reads.Go(func() { rc.seen, err = rc.ReadMasters(ctx) })
	reads.Go(func() { rc.outside = rejoin.OutsideWorkers(ctx, rc.Session) })
	reads.Go(func() { rc.verdict = rc.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true, Inputs: true}) })
	reads.Wait()
	if err != nil {
		return err
	}
	if err := state.RejectAbandonedRestore(rc.fullInventory, rc.seen); err != nil {
		return err
	}
	if rc.note = rc.lastNote(); rc.note != nil && rc.note.NewHosts && !rc.note.Done {
		return state.UnfinishedRestoreError(*rc.note, "its hosts")
	}
	if foreign := rc.verdict.Outvoted(); len(foreign) > 0 && rc.note == nil {
		return &failure.ConflictError{
			What: strings.Join(foreign, ", ") + " serves an etcd cluster of its own",
			Why:  "the other masters have quorum, so there is nothing to recover", Run: advice.Replace(foreign...).String(),
		}
	}
	reads.Go(func() { rc.full = rc.isFull(ctx) })
	reads.Go(func() { rc.findSick(ctx) })
	reads.Go(func() { err = rc.findBackups(ctx) })
	reads.Wait()
	if err != nil {
		return err
	}
	rc.facts = rc.gather()
	away := inventory.NotIn(rc.Cluster, rc.fullInventory.Spec.Hosts)
	if err := status.RequireEtcdAccess(ctx, rc.Session, rc.verdict, rc.reusableMasters(), away); err != nil {
		return err
	}
	if err := rc.findDamage(ctx); err != nil {
		return err
	}
	if err := status.RequireValidCertificates(ctx, rc.Session, rc.reusableMasters(), away); err != nil {
		return err
	}
	rc.findDeposed(ctx)
	chosen := rc.Way
	if rc.moved && chosen == WayNone && !rc.facts.interrupted && !rc.facts.quorum {
		chosen = WaySurvivor
	}
	if err := rc.considerArchive(ctx, chosen); err != nil {
		return err
	}
	if err := rc.chooseWay(ctx, chosen); err != nil {
		return err
	}
	return rc.checkLost(requireDead)
}

// noLateRefusal keeps the promise that a refusal changes nothing. A recovery decides again after each of its parts, so a
// conflict may show only when hosts have changed. It is a failure then.
func (rc *recovery) noLateRefusal(work func(context.Context, *phase.Runner) error) func(context.Context, *phase.Runner) error {
	return func(ctx context.Context, run *phase.Runner) error {
		err := work(ctx, run)
		if step, is := errors.AsType[*phase.Error](err); is && step.Phase == "verify-pods" { // it says that the data is restored, as for restore
			return err
		}
		if rc.Unchanged() || !errors.As(err, new(*failure.ConflictError)) {
			return err
		}
		return errors.New(err.Error())
	}
}

// execute carries out the chosen way, until every reachable master votes.
func (rc *recovery) execute(ctx context.Context, run *phase.Runner) error {
	if err := rc.announce(ctx, run, "look"); err != nil {
		return err
	}
	if err := rc.standInForPlan(ctx); err != nil {
		return err
	}
	if err := rc.checkApproved(); err != nil {
		return err
	}
	if err := rc.startMembers(ctx, run); err != nil {
		return err
	}
	switch rc.way {
	case WaySurvivor, WayBackup, WayFinish:
		if err := rc.rebuild(ctx, run); err != nil {
			return err
		}
	case WayClean:
		if err := run.Run(ctx, rc.resetReturned()); err != nil {
			return err
		}
	}
	if rollBack := rc.abandonIfQuorate(); len(rollBack) > 0 {
		if err := run.Run(ctx, rollBack); err != nil {
			return err
		}
	}
	if err := rc.joinBareMasters(ctx, run); err != nil {
		return err
	}
	return rc.reportSick()
}

// standInForPlan gives a run without a plan what the plan would have: a way that later readings may not change, and the
// refusals of the rebuild before the first change.
func (rc *recovery) standInForPlan(ctx context.Context) error {
	if !rc.Unplanned {
		return nil
	}
	rc.Agreed = new(rc.way)
	changesFirst := rc.way == WaySurvivor || rc.way.rebuilds() && len(rc.withoutProgram) > 0
	if !changesFirst { // the rebuild itself begins with those refusals
		return nil
	}
	r, err := rc.predictRestore(ctx)
	if err != nil {
		return err
	}
	return r.Begin(ctx)
}

// startMembers starts the members that are stopped, and reads the data of those that stay
// silent. Either may change the way.
func (rc *recovery) startMembers(ctx context.Context, run *phase.Runner) error {
	if repair := rc.repairSoftware(); len(repair) > 0 {
		if err := run.Run(ctx, repair); err != nil {
			return err
		}
		if err := rc.reassess(ctx, run); err != nil {
			return err
		}
	}
	if restart := rc.restartUnresponsive(); rc.way == WaySurvivor && !rc.moved && len(restart) > 0 {
		if err := run.Run(ctx, restart); err != nil {
			return err
		}
		if err := rc.reassess(ctx, run); err != nil {
			return err
		}
	}
	switch {
	case rc.way == WayBringBack:
		if err := run.Run(ctx, rc.bringBack()); err != nil {
			return err
		}
		if err := rc.requireRestartable(); err != nil {
			return err
		}
		if err := run.Run(ctx, rc.awaitQuorum("brought back")); err != nil {
			return fmt.Errorf("%w\nthe started members did not reach quorum; --way survivor rebuilds the cluster from the most advanced one", err)
		}
		rc.Way = WayNone
		err := rc.reassess(ctx, run)
		if rc.full && err != nil {
			return fmt.Errorf("the members run again, and %w", err)
		}
		return err
	case rc.way == WaySurvivor && len(rc.unresponsive()) > 0:
		if err := run.Run(ctx, rc.takeOfflineSnapshots()); err != nil {
			return err
		}
		return rc.reassess(ctx, run)
	}
	return nil
}

// reassess chooses the way again after members were started: they may now report a
// revision or have quorum.
func (rc *recovery) reassess(ctx context.Context, run *phase.Runner) error {
	if err := rc.assess(ctx); err != nil {
		return err
	}
	if err := rc.announce(ctx, run, "look-again"); err != nil {
		return err
	}
	if rc.way.rebuilds() {
		return rc.checkApproved()
	}
	return nil
}

// preview returns the steps of the chosen way, for a plan.
func (rc *recovery) preview(ctx context.Context) ([]phase.Stage, error) {
	if rc.planned != nil {
		*rc.planned = rc.way
	}
	way, err := rc.previewWay(ctx)
	if err != nil {
		return nil, err
	}
	bare := rc.facts.names(func(m recoveryMaster) bool { return m.bare || m.returned })
	join := phase.Phase{
		Name: "apply", Do: func(context.Context) error { return session.ErrReadOnly },
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeMembership, Name: strings.Join(bare, ", "),
			Text: "join, by all that ha-install apply does",
		}),
	}
	return phase.List{}.
		Append(rc.repairSoftware()...).
		Append(way...).
		Append(rc.abandonIfQuorate()...).
		StepWhen(len(bare) > 0 && len(rc.facts.excluded) == 0, join), nil
}

func (rc *recovery) previewWay(ctx context.Context) ([]phase.Stage, error) {
	switch rc.way {
	case WayBringBack:
		return append(rc.bringBack(), rc.awaitQuorum("brought back")...), nil
	case WayClean:
		return rc.resetReturned(), nil
	case WaySurvivor, WayBackup, WayFinish:
		r, err := rc.predictRestore(ctx)
		if err != nil {
			return nil, err
		}
		if err := r.Begin(ctx); err != nil {
			return nil, err
		}
		if rc.way != WaySurvivor {
			return r.Stages(), nil
		}
		return phase.List{}.
			Append(rc.restartUnresponsive()...).
			Append(rc.takeOfflineSnapshots()...).
			Step(rc.snapshotSurvivor(new(snapshot.Kept))).
			Append(rc.removeOfflineSnapshots()...).
			Append(r.Stages()...), nil
	}
	return nil, nil
}
