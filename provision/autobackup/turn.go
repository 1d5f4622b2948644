package autobackup

import (
	"context"
	"errors"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/schedule"
)

// Run takes a backup if one is due and it is this master's turn. It also records the
// outcome in the state file.
func (t ScheduledRun) Run(ctx context.Context, run *phase.Runner) (outcome string, err error) {
	if t.Now == nil {
		t.Now = time.Now
	}
	s, reading := schedule.ReadState(t.State)
	if reading != nil {
		s = schedule.State{} // the state is only history
	}
	if s.Since.IsZero() {
		s.Since = t.Now().UTC()
	}
	outcome, err = t.backupIfDue(ctx, run, &s)
	s.At, s.Outcome, s.Err = t.Now().UTC(), outcome, ""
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
	records, _, err := t.open(ctx)
	if err != nil {
		return err
	}
	defer records.Close()
	if _, err := records.ReadView(ctx); err != nil {
		return err
	}
	return t.checkCopies(ctx)
}

func (t ScheduledRun) backupIfDue(ctx context.Context, run *phase.Runner, s *schedule.State) (string, error) {
	records, cfg, err := t.open(ctx)
	if err != nil {
		return "", err
	}
	defer records.Close()
	view, err := records.ReadView(ctx)
	if err != nil {
		return "", err
	}
	if view.Last != nil {
		s.Last = view.Last
	}
	own, err := t.localBackups(ctx, view.Cluster)
	if err != nil {
		return "", err
	}
	calendar, _ := inventory.ParseCalendar(t.Config.Cron) // nil for an interval; ReadConfig has validated it
	d := schedule.Decide(schedule.Facts{
		Now: t.Now(), Every: t.Config.Every, Calendar: calendar, Grace: t.Config.Grace(),
		Self: view.Self.Name, Masters: view.Names(), Last: view.Last,
		Own: backupTimes(own), Recorded: s.Recorded,
	})
	d, setup := t.withBaseForLog(ctx, d, view)
	switch {
	case d.Kind == schedule.Nothing, d.Kind == schedule.Wait:
		return d.Why, t.copyMissing(ctx, view, cfg, records, s, own)
	case view.Holder != "":
		return view.Holder + " is making the backup of this period", nil
	}
	turn, working, err := records.Take(ctx, view)
	if errors.Is(err, schedule.ErrTaken) {
		return err.Error(), nil
	}
	if err != nil {
		return "", err
	}
	defer turn.End(ctx)
	note, made, freed, err := t.takeFreeingSpace(working, run, d, view, turn, cfg, own)
	if lost := context.Cause(working); err != nil && errors.Is(lost, schedule.ErrLost) {
		err = errors.Join(lost, err)
	}
	note.Setup = setup
	if err == nil {
		err = turn.Record(working, note)
	}
	if err != nil {
		return "", err
	}
	s.Recorded = note.Time
	s.Last = &note
	turn.End(ctx) // copying is slow and does not need the lock
	if len(t.Config.Copies) > 0 {
		err = t.copy(ctx, view, cfg, records, s, made.Path)
	}
	err = errors.Join(err, t.prune(ctx, made))
	return "made " + note.Path + freed + t.lackOfSpace(note.Bytes), err
}

// localBackups returns this master's complete backups of this cluster, newest first. The cluster
// ID excludes backups from before a restore. The CA set excludes those from before a
// reset, since the ID derives from a master's address and may repeat.
func (t ScheduledRun) localBackups(ctx context.Context, cluster quorum.MemberID) ([]backup.Entry, error) {
	all, err := backup.In(t.Config.Directory, t.Config.Cluster).List()
	ca := t.master().CAFingerprint(ctx)
	var own []backup.Entry
	for _, e := range all {
		if m := e.Manifest; e.Err == nil && m.Cluster == t.Config.Cluster && m.ClusterID == cluster && m.CASHA256 == ca {
			own = append(own, e)
		}
	}
	return own, err
}

func backupTimes(entries []backup.Entry) []time.Time {
	var all []time.Time
	for _, e := range entries {
		all = append(all, e.Manifest.Time)
	}
	return all
}
