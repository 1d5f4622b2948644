package snapshot

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// sendAfterwards sends a backup before a change, which this machine has by now, to the destinations outside the cluster.
// That waits until the workflow has ended and released the lock, so no destination can delay or fail a repair.
// The seal is settled now, because the masters may be off or reset by then.
func (o Options) sendAfterwards(ctx context.Context, s *session.Session, dir string, tell func(string)) {
	to := o.Copies.Outside()
	if len(to.To) == 0 {
		return
	}
	m := backup.Read(dir).Manifest
	if m.Snapshot.Trial {
		s.Afterwards(dir, func(_ context.Context, tell func(string), _ bool) { tell(TrialNotice) })
		return
	}
	to.Seal = o.Seal
	to, sealing := to.SealedFor(ctx, s, m, tell)
	s.Afterwards(dir, func(ctx context.Context, tell func(string), finished bool) {
		err := sealing
		if err == nil && !finished { // the next command must not wait for the operator's link
			err = errors.New("the run has not finished")
		}
		if err == nil {
			tell("the change is complete; sending the backup from before it to the destinations")
			err = to.sendQuietly(ctx, s, dir, tell)
		}
		if err != nil {
			send := advice.New("ha-install backup copy INVENTORY %s", filepath.Base(dir))
			tell(fmt.Sprintf("warning: the backup from before the change has not reached every destination: %v\nit is intact in %s; to send it: %s", err, dir, send))
		}
	})
}

// sendQuietly tells of the copies that were made, and returns why the others were not, without advice.
func (o CopyOptions) sendQuietly(ctx context.Context, s *session.Session, dir string, tell func(string)) error {
	_, err := CopyBackup(ctx, s, dir, o, func(c CopyResult) {
		if c.err == nil {
			tell(c.String())
		}
	})
	if failed, is := errors.AsType[*CopiesError](err); is {
		return errors.Join(failed.Failed...)
	}
	return err
}

// sendEarlierRuns does so for the backups that interrupted runs have brought to this machine.
func (o Options) sendEarlierRuns(ctx context.Context, s *session.Session, masters onmasters.Masters, tell func(string)) {
	store := backup.In(o.Directory, s.Cluster.Metadata.Name)
	for _, name := range markedNames(masters) {
		if e, there := store.Named(name); there && e.Err == nil && len(masters.Named(name)) == 0 {
			o.sendAfterwards(ctx, s, e.Path, tell)
		}
	}
}
