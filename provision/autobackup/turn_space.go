package autobackup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/schedule"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// takeFreeingSpace takes the backup. If the disk is full, it prunes early and tries once more.
// Pruning normally follows a new backup, so a full disk would otherwise stay full. freed
// is a suffix for the run's outcome.
func (t ScheduledRun) takeFreeingSpace(ctx context.Context, run *phase.Runner, d schedule.Decision, view schedule.View, turn *schedule.Turn, cfg *tls.Config, own []backup.Entry) (note schedule.BackupRecord, made snapshot.Result, freed string, err error) {
	note, made, err = t.takeOrAdopt(ctx, run, d, view, turn, cfg, own)
	var full *backup.SpaceError
	if !errors.As(err, &full) {
		return note, made, "", err
	}
	removed, freeing := t.pruneEarly(ctx, full)
	if freeing != nil || removed == 0 {
		return note, made, "", errors.Join(err, freeing)
	}
	freed = fmt.Sprintf("the disk was full, so %d of the older backups had to be removed first", removed)
	if note, made, err = t.takeOrAdopt(ctx, run, d, view, turn, cfg, own); err != nil {
		return note, made, "", fmt.Errorf("%s: %w", freed, err)
	}
	return note, made, "; " + freed, nil
}

// pruneEarly removes the backups of this cluster that the next backup would displace
// anyway. It first verifies the ones it keeps, which include the newest intact one. It
// removes nothing if that would not free enough space.
func (t ScheduledRun) pruneEarly(ctx context.Context, full *backup.SpaceError) (removed int, err error) {
	store, ca := backup.In(t.Config.Directory, t.Config.Cluster), t.master().CAFingerprint(ctx)
	all, err := store.List()
	if err != nil {
		return 0, err
	}
	var mine []backup.Entry
	for _, e := range all {
		if e.Err == nil && e.Manifest.Cluster == t.Config.Cluster && e.Manifest.CASHA256 == ca {
			mine = append(mine, e)
		}
	}
	keep := max(t.Config.Keep-1, 1)
	if len(mine) <= keep || !freesEnough(full, mine[keep:]) {
		return 0, nil // decided without reading the backups, since every tick gets here
	}
	decisions := backup.Decide(mine, t.Config.Cluster, backup.Rule{Keep: keep}, t.Now(), func(e backup.Entry) bool {
		r, verifying := backup.Verify(ctx, e.Path, backup.Expected{Cluster: t.Config.Cluster, CASHA256: ca})
		err = errors.Join(err, verifying)
		return r.Whole
	})
	if err != nil {
		return 0, err
	}
	var going []backup.Entry
	for _, f := range decisions {
		if f.Remove {
			going = append(going, f.Entry)
		}
	}
	if !freesEnough(full, going) {
		return 0, nil
	}
	for _, e := range going {
		if err := store.Remove(e); err != nil {
			return removed, fmt.Errorf("free space: %w", err)
		}
		removed++
		phase.Tell(ctx, "removed "+e.Path+": a newer backup needs the space")
	}
	return removed, nil
}

// freesEnough reports whether removing the backups would free enough space, as far as is known.
func freesEnough(full *backup.SpaceError, without []backup.Entry) bool {
	free := full.Free
	for _, e := range without {
		free += e.Manifest.Bytes()
	}
	return full.Needed == 0 || free >= full.Needed
}
