package autobackup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/snapshot"
)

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

// prune removes this cluster's backups beyond the retention count. It selects them by CA
// set, so backups from before a restore expire too.
func (t ScheduledRun) prune(ctx context.Context, made snapshot.Result) error {
	return t.pruneStore(ctx, backup.In(t.Config.Directory, t.Config.Cluster), made.Path, func(m backup.Manifest) bool { return m.CASHA256 == made.Manifest.CASHA256 })
}

// pruneStore applies the retention count to the backups for which selected is true. The new
// backup is verified and always kept. Older ones are checked only by size, so that a run
// need not read them all.
func (t ScheduledRun) pruneStore(ctx context.Context, store backup.Store, made string, selected func(backup.Manifest) bool) error {
	found, err := store.List()
	if err != nil {
		return err
	}
	var all []backup.Entry
	for _, e := range found {
		if selected(e.Manifest) {
			all = append(all, e)
		}
	}
	decisions := backup.Decide(all, t.Config.Cluster, backup.Rule{Keep: t.Config.Keep, Younger: t.Config.KeepFor()}, t.Now(), func(e backup.Entry) bool {
		info, err := os.Stat(filepath.Join(e.Path, backup.SnapshotFile))
		return err == nil && info.Size() == e.Manifest.Snapshot.Bytes
	})
	for _, f := range decisions {
		if !f.Remove || f.Path == made {
			continue
		}
		if err := store.Remove(f.Entry); err != nil {
			return fmt.Errorf("prune: %w", err)
		}
		phase.Tell(ctx, "removed "+f.Path+": "+f.Why)
	}
	return nil
}
