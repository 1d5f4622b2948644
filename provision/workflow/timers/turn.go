package timers

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/phase"
)

// tick is one run of the timer that has reached etcd.
type tick struct {
	ScheduledRun
	records *schedule.Records
	tls     *tls.Config // with this master's certificate for etcd
	view    schedule.View
	history changelog.History
	state   *schedule.State
}

// Run takes a backup if one is due or was lost, and sends the destinations what they lack. It also records the
// outcome in the state file.
func (t ScheduledRun) Run(ctx context.Context, run *phase.Runner) (outcome string, err error) {
	s, reading := schedule.ReadState(t.State)
	if reading != nil {
		s = schedule.State{} // the state is only history
	}
	outcome, err = t.runTick(ctx, run, &s)
	s.At, s.Outcome, s.Err = t.now(), outcome, ""
	if err != nil {
		s.Err = err.Error()
	}
	return outcome, errors.Join(err, s.Write(t.State))
}

// Check verifies that scheduled backups can run here: the configuration is valid and
// etcd answers a quorum read.
func (t ScheduledRun) Check(ctx context.Context) error {
	if _, err := t.seal(ctx); err != nil {
		return err
	}
	member, err := t.master().OpenEtcd(ctx)
	if err != nil {
		return err
	}
	defer member.Close()
	return t.checkCopies(ctx)
}

func (t ScheduledRun) runTick(ctx context.Context, run *phase.Runner, s *schedule.State) (outcome string, err error) {
	member, err := t.master().OpenEtcd(ctx)
	if err != nil {
		return "", err
	}
	defer member.Close()
	k := &tick{ScheduledRun: t, records: member.Records, tls: member.TLS, view: member.View, state: s}
	k.noteSubject(ctx)
	d, err := k.decide(ctx)
	if err != nil {
		return "", err
	}
	outcome = d.Why
	if d.Kind != schedule.Nothing && d.Kind != schedule.Wait {
		outcome, err = k.backUp(ctx, run, d)
	}
	return outcome, errors.Join(err, k.sendToDestinations(ctx))
}

// noteSubject starts the state anew for another history, or for other destinations.
func (k *tick) noteSubject(ctx context.Context) {
	ca, s := k.master().CAFingerprint(ctx), k.state
	k.history = changelog.NewHistory(k.view.Cluster, ca)
	if subject := schedule.Subject(k.Config, k.view.Cluster, ca); subject != s.For {
		s.For, s.Since, s.Sent = subject, k.now(), nil
		s.At, s.Err, s.Last = k.now(), "", nil
		_ = s.Write(k.State) // so that status can time a first backup that hangs; the end of the run reports a failure
	}
	s.Self, s.Last = k.view.Self.Name, k.view.Last
}

// decide follows the schedule, unless the masters' disks call for a backup out of turn.
func (k *tick) decide(ctx context.Context) (schedule.Decision, error) {
	held, err := k.holdings(ctx)
	if err != nil {
		return schedule.Decision{}, err
	}
	var taken []time.Time
	for _, s := range k.takenHere(held) {
		taken = append(taken, s.Base.Manifest.Time)
	}
	calendar, _ := inventory.ParseCalendar(k.Config.Cron) // nil for an interval; LoadScheduledRun has validated it
	d := schedule.Decide(schedule.Facts{
		Now: k.now(), Every: k.Config.Every, Calendar: calendar, Grace: k.Config.Grace(),
		Self: k.view.Self.Name, Masters: k.view.Names(), Last: k.view.Last,
		Own: taken, Recorded: k.state.Recorded,
	})
	if d.Kind != schedule.Nothing && d.Kind != schedule.Wait {
		return d, nil
	}
	why, err := k.whyOutOfTurn(ctx, d, held)
	if why != "" {
		d.Kind, d.Why, d.Extra = schedule.Make, why, d.Kind == schedule.Nothing
	}
	return d, err
}

// holdings lists this master's own directory.
func (t ScheduledRun) holdings(ctx context.Context) (restorable.Holdings, error) {
	return restorable.ReadNewest(ctx, changelog.Directory(t.Config.Directory), t.Config.Cluster)
}

// takenHere returns the complete backups that this master has taken of the running cluster, newest first.
func (k *tick) takenHere(held restorable.Holdings) (taken restorable.Spans) {
	for _, s := range restorable.Judge(held).Of(k.history) {
		if !isCopy(s.Base.Manifest, k.view.Self.Name) {
			taken = append(taken, s)
		}
	}
	return taken
}
