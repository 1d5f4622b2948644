package recovery

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// considerLog adds a backup that is derived from the log of changes, if the cluster would be rebuilt from that. A log
// that cannot be used is only a warning, because the other ways must remain.
func (rc *recovery) considerLog(ctx context.Context, chosen Way) error {
	if !rc.Cluster.Spec.Backup.Log {
		return nil
	}
	with := rc.facts
	with.backup = "the log"
	if way, _, _ := with.choose(chosen); way != WayBackup && (way != WaySurvivor || chosen == WaySurvivor) {
		return nil
	}
	if err := rc.deriveFromLog(ctx, with, chosen); err != nil && !errors.Is(err, snapshot.ErrNoLog) {
		what := err.Error()
		if refusal, is := errors.AsType[*failure.ConflictError](err); is { // its advice is for restore
			what = refusal.What + ": " + refusal.Why
		}
		rc.backups.unreadable = append(rc.backups.unreadable, "the log of changes is not used: "+what)
	}
	return ctx.Err()
}

func (rc *recovery) deriveFromLog(ctx context.Context, with recoverFacts, chosen Way) error {
	found := &rc.backups
	log, err := snapshot.OpenLog(ctx, rc.Session, snapshot.LogOptions{Directory: rc.Backup.Directory, Expected: found.want, Tell: func(text string) {
		if warning, is := strings.CutPrefix(text, "warning: "); is {
			found.unreadable = append(found.unreadable, warning)
		}
	}})
	if err != nil {
		return err
	}
	defer log.Close()
	base, revision, err := log.Newest()
	if err != nil {
		return err
	}
	with.backupRevision, with.backupCluster = revision, base.ClusterID
	if way, _, _ := with.choose(chosen); way != WayBackup {
		return nil
	}
	e, err := log.Salvage(ctx, rc.Backup.Directory)
	if err == nil && (len(found.candidates) == 0 || e.Manifest.Snapshot.Revision > found.candidates[0].manifest.Snapshot.Revision) {
		found.candidates = slices.Insert(found.candidates, 0, candidate{path: e.Path, manifest: e.Manifest})
	}
	return err
}
