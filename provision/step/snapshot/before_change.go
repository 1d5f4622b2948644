package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// Kept is a backup before a change.
type Kept struct {
	// Path is where it is by the end of the run: a directory on this machine, or the URL of one on the masters.
	Path string
	// OnMaster is set if this run has saved it on a master, and has not fetched it yet.
	OnMaster *onmasters.Verified
}

// keeping is the state of a backup that is to stay on the masters.
type keeping struct {
	onmasters.Change
	store   string
	masters onmasters.Masters
	held    *onmasters.Verified // nil if the snapshot has gone to this machine instead
}

// BeforeChange takes the backup before a change, under the cluster's lock. It returns once two masters have it,
// or else this machine. It reuses the backup of an interrupted run. The workflow must call FetchAtEnd or Fetch.
// offline may be nil; otherwise it is the snapshot.
func BeforeChange(ctx context.Context, s *session.Session, o Options, c onmasters.Change, offline *Offline) (Kept, error) {
	b := newClusterJob(s, o)
	b.locked = true
	b.keeping = &keeping{Change: c, store: onmasters.KeptStore(s.Cluster)}
	b.survey(ctx)
	if kept, found, err := b.reuse(ctx); found || err != nil {
		return kept, err
	}
	if err := b.prune(ctx); err != nil {
		return Kept{}, err
	}
	for _, other := range b.keeping.masters.Backups() { // names sort by age, as they do in a local store
		if next := other.Manifest.Time.Add(time.Second); next.After(b.began) && next.Before(b.began.Add(time.Minute)) {
			b.began = next
		}
	}
	take := b.snapshot
	if offline != nil {
		take = func(ctx context.Context) error { return b.importOffline(ctx, *offline) }
	}
	result, err := b.runInPhase(ctx, b.steps(take))
	if err != nil {
		return Kept{}, err
	}
	if b.keeping.held != nil {
		return b.secure(ctx, b.keeping.held)
	}
	if c.Reuse > 0 { // a master that cannot write only costs a rerun a second backup
		_ = onmasters.MarkOf(c, result.Manifest).Write(ctx, s.On(result.Manifest.From), b.keeping.store, filepath.Base(result.Path))
	}
	o.sendAfterwards(ctx, s, result.Path, phase.Teller(ctx))
	return Kept{Path: result.Path}, ctx.Err()
}

// survey goes on without the masters that do not answer: they hold no copy then.
func (b *job) survey(ctx context.Context) {
	b.keeping.masters, _ = onmasters.Survey(ctx, b.session, b.keeping.store)
}

// interruptedBackups returns the names of the backups that earlier runs have taken for this change of this cluster, oldest first.
func (b *job) interruptedBackups(ctx context.Context) (names []string) {
	var own *onmasters.Mark
	for _, m := range b.keeping.masters {
		for name, mark := range m.Marks {
			if mark.Change != b.keeping.Name {
				continue
			}
			if own == nil {
				own = &onmasters.Mark{ClusterID: b.members.Probe(ctx, etcd.Options{ReadOnly: true}).ClusterID, CASHA256: b.CAFingerprint(ctx)}
			}
			if mark.CASHA256 == own.CASHA256 && mark.ClusterID == own.ClusterID {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// reuse finds the backup of an interrupted run. It must be intact, recent, and have keys if this run would include them.
func (b *job) reuse(ctx context.Context) (_ Kept, found bool, _ error) {
	if b.keeping.Reuse == 0 {
		return Kept{}, false, nil
	}
	fits := func(m backup.Manifest) bool {
		return time.Since(m.Time) < b.keeping.Reuse && (m.Keys != nil || b.options.Seal.None() || b.options.keysOptional)
	}
	tell := func(where string, m backup.Manifest) {
		phase.Tell(ctx, fmt.Sprintf("the interrupted run's backup of %s is %s; no second one is taken", m.Time.UTC().Format(time.DateTime+"Z"), where))
	}
	for _, name := range slices.Backward(b.interruptedBackups(ctx)) {
		if e, there := b.store.Named(name); there && e.Err == nil && fits(e.Manifest) {
			if r, err := backup.Verify(ctx, e.Path, backup.Expected{}); err == nil && r.Whole {
				tell("in "+e.Path, e.Manifest)
				return Kept{Path: e.Path}, true, nil
			}
		}
		for _, held := range b.keeping.masters.Named(name) {
			if !fits(held.Manifest) {
				continue
			}
			if v, err := onmasters.Verify(ctx, b.session, held, backup.Expected{}); err == nil {
				tell("on "+held.Host, held.Manifest)
				kept, err := b.secure(ctx, v)
				return kept, true, err
			}
		}
	}
	return Kept{}, false, ctx.Err()
}

// prune makes space for a new backup, so that no master ever has more than it needs.
func (b *job) prune(ctx context.Context) error {
	k := b.keeping
	var replaced []string
	if k.Reuse == 0 {
		replaced = b.interruptedBackups(ctx)
	}
	due := func(held onmasters.Backup) bool { return !b.options.LeaveOnMasters && !held.IsIn(b.options.Directory) }
	changed := false
	for _, m := range k.masters {
		paths := slices.Concat(m.Litter(k.store), m.Surplus(k.Change, due))
		for _, name := range replaced {
			paths = append(paths, path.Join(k.store, name), onmasters.MarkFile(k.store, name))
		}
		if err := ferry.Remove(ctx, m.Host, paths...); err != nil && ctx.Err() == nil {
			phase.Tell(ctx, fmt.Sprintf("warning: older backups stay on %s: %v", m.Host.Name(), err))
		}
		changed = changed || len(paths) > 0
	}
	if changed {
		b.survey(ctx)
	}
	return ctx.Err()
}

// reserve returns the bytes that must stay free beside a kept backup of a database.
func (k *keeping) reserve(database int64) int64 {
	if k.Rebuilds { // the backup is one of the two copies that a restore needs
		return diskspace.ForCopy(database)
	}
	return max(k.Reserve, diskspace.ForRepairs(database))
}

// keepOn has a master put a snapshot into a draft of its own, and verify it there.
func (b *job) keepOn(ctx context.Context, master string, agreed *quorum.Hash, put func(file string) (size int64, err error)) error {
	h := b.session.On(master)
	held := onmasters.Backup{Host: master, Dir: path.Join(b.keeping.store, backup.Name(b.draft.Time))}
	file := path.Join(onmasters.DraftOf(held.Dir), backup.SnapshotFile)
	var found ferry.Inspection
	size, err := put(file)
	if err == nil {
		found, err = ferry.Inspect(ctx, h, file, size, false)
	}
	if err == nil {
		b.manifest.Snapshot, err = found.Snapshot(agreed)
	}
	if err != nil {
		_ = ferry.Remove(ctx, h, path.Dir(file)) // or else the end of the run does
		return err
	}
	b.keeping.held = &onmasters.Verified{Backup: held, Sum: found.Sum}
	return nil
}

// keepSnapshot saves a member's snapshot on its master.
func (b *job) keepSnapshot(ctx context.Context, from quorum.Member, agreed *quorum.Hash) error {
	m, answered := b.keeping.masters.On(from.Host)
	if !answered {
		return errors.New("it did not answer")
	}
	if b.keeping.Rebuilds { // the restore would put the same file there, whatever the kubelet then does
		m.Total = 0
	}
	if err := cannotSave(m.Disk, from.DBSize, b.keeping.reserve(from.DBSize), "etcdctl", "perl"); err != nil {
		return err
	}
	return b.keepOn(ctx, from.Host, agreed, func(file string) (int64, error) { return b.saveOn(ctx, from, file, 0) })
}

// commitHeld completes the backup on its master. The local draft has only served for the name and the keys.
func (b *job) commitHeld(ctx context.Context) (err error) {
	held := b.keeping.held
	b.manifest.Time = b.draft.Time
	if held.Encoded, held.Manifest, err = b.manifest.Encode(); err != nil {
		return err
	}
	var keys []byte
	if held.Manifest.Keys != nil {
		if keys, err = os.ReadFile(filepath.Join(b.draft.Dir(), backup.KeysFile)); err != nil {
			return err
		}
	}
	return held.Commit(ctx, b.session.On(held.Host), keys, onmasters.MarkOf(b.keeping.Change, held.Manifest))
}

// secure gives a backup on one master a second place: another master, or else this machine.
func (b *job) secure(ctx context.Context, held *onmasters.Verified) (Kept, error) {
	k, size := b.keeping, held.Manifest.Snapshot.Bytes
	copies := k.masters.Named(held.Name())
	if len(copies) == 0 {
		copies = []onmasters.Backup{held.Backup}
	}
	if len(copies) == 1 && !k.Rebuilds && !k.NoQuorum {
		second, err := k.masters.Copy(ctx, *held, onmasters.MarkOf(k.Change, held.Manifest), k.reserve(size))
		if ctx.Err() != nil {
			return Kept{}, ctx.Err()
		}
		if err == nil {
			copies = append(copies, second)
		} else if len(k.masters) > 1 {
			phase.Tell(ctx, fmt.Sprintf("warning: %s cannot pass the backup to another master: %v", held.Host, err))
		}
		if err != nil && !b.options.LeaveOnMasters {
			return Kept{Path: held.PathIn(b.options.Directory)}, b.options.fetch(ctx, b.session, copies)
		}
	}
	kept, result := Kept{Path: held.URL(), OnMaster: held}, Result{Path: held.URL(), Manifest: held.Manifest}
	text := fmt.Sprintf("backup    %s, on %s\nsnapshot  %s, revision %d, verified there",
		held.URL(), onmasters.HostsOf(copies), units.Bytes(size), held.Manifest.Snapshot.Revision)
	if b.options.LeaveOnMasters {
		if len(b.options.Copies.Outside().To) > 0 {
			text += "\ncopies    none are sent while it stays there; backup fetch and then backup copy send them"
		}
		phase.TellData(ctx, text, phase.Data{"backup": result})
		return kept, nil
	}
	kept.Path = held.PathIn(b.options.Directory)
	phase.TellData(ctx, text+"; this machine fetches it at the end", phase.Data{"backupOnMasters": result})
	return kept, nil
}
