package backupcmd

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

const logName = "the log of changes"

// loggedAfter is the log from just after one revision to another.
func loggedAfter(log *snapshot.Log, after, to int64) stored.History {
	return func(ctx context.Context, visit func(backup.Change) error) error {
		return log.Changes(ctx, after+1, to, func(r backup.Record, seen time.Time) error {
			kv, err := r.KeyValue()
			if err != nil {
				return err
			}
			return visit(backup.Change{Revision: r.Revision, Key: string(kv.Key), Value: kv.Value, Deleted: r.Deleted, Time: seen})
		})
	}
}

func (u *deletionSearch) hasLog() bool { return u.cluster != nil && u.cluster.Spec.Backup.Log }

// openLog returns the log and its full backups, newest first. It lists the locations only once.
func (u *deletionSearch) openLog(ctx context.Context) (_ *snapshot.Log, bases []backup.Manifest, err error) {
	if u.log == nil {
		o := snapshot.LogOptions{Directory: BackupDirectory(u.base, u.directory), Expected: backup.Expected{Openers: u.openers}, Tell: u.tell}
		if u.log, err = snapshot.OpenLog(ctx, u.connect(ctx), o); err != nil {
			return nil, nil, err
		}
	}
	bases, err = u.log.Bases()
	return u.log, bases, err
}

// logPart is the log between two times.
type logPart struct {
	stretches []source // without a gap in any, oldest first
	// reach has what the stretches cover, and the moment of each backup that is older than they are.
	reach []stored.Past
	older bool // the log begins earlier
}

// scanLog reads the log between two times; a zero until is its end. What its sources derive later goes into dir.
func (u *deletionSearch) scanLog(ctx context.Context, since, until time.Time, dir string) (part logPart, _ error) {
	log, bases, err := u.openLog(ctx)
	if err != nil {
		return part, err
	}
	stretches, older, err := log.Stretches(ctx, since, until)
	if err != nil {
		return part, err
	}
	if len(stretches) == 0 {
		return part, errors.New("none of its files is intact")
	}
	part.older = older
	for _, stretch := range stretches {
		s := source{name: logName, prefix: backup.PrefixOf(u.cluster.Spec.Kubeadm.ExtraArgs("apiServer")), open: fromLog(log, dir)}
		if s.past, err = stored.Scan(ctx, loggedAfter(log, stretch.After, stretch.Last), s.prefix, stretch.After, u.namespaces); err != nil {
			return part, err
		}
		part.stretches, part.reach = append(part.stretches, s), append(part.reach, s.past)
	}
	for _, b := range bases {
		if at := b.Snapshot.Revision; !older && at < stretches[0].After {
			part.reach = append(part.reach, stored.Past{From: at, To: at, Since: b.Time, Until: b.Time})
		}
	}
	return part, nil
}

// fromLog opens a history that begins with a backup which is derived into dir.
func fromLog(log *snapshot.Log, dir string) opener {
	return func(ctx context.Context, first, last int64) (stored.History, backup.Entry, error) {
		e, err := log.BackupAt(ctx, snapshot.Moment{Revision: first}, dir)
		return func(ctx context.Context, visit func(backup.Change) error) error {
			if err := backup.Changes(ctx, filepath.Join(e.Path, backup.SnapshotFile), visit); err != nil || first == last {
				return err
			}
			return loggedAfter(log, first, last)(ctx, visit)
		}, e, err
	}
}

// gapsOf returns what neither a part of the log nor the cluster's own history shows.
func (u *deletionSearch) gapsOf(part logPart) []stored.Gap {
	return stored.Gaps(slices.Concat(part.reach, u.livePast))
}

func (u *deletionSearch) inLog(ctx context.Context) (*Selected, error) {
	if !u.hasLog() {
		return nil, nil
	}
	found, err := u.searchLog(ctx)
	if err != nil && found == nil {
		u.miss(logName, "it cannot be read: "+err.Error())
		u.tell("warning: " + logName + " cannot be read: " + err.Error())
	}
	return found, ctx.Err()
}

// searchLog reads ever more of the log, because most deletions are recent.
func (u *deletionSearch) searchLog(ctx context.Context) (found *Selected, err error) {
	_, bases, err := u.openLog(ctx)
	if err != nil {
		return nil, err
	}
	if len(bases) == 0 {
		return nil, errors.New("no full backup precedes it")
	}
	dir, remove, err := boot.TempDir(bases[0].Bytes())
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	before := len(u.misses)
	for back := time.Hour; ; back *= 4 {
		since := time.Now().Add(-back)
		part, err := u.scanLog(ctx, since, time.Time{}, dir)
		if err != nil {
			return nil, err
		}
		u.misses, u.gaps = u.misses[:before], u.gapsOf(part) // the longer part includes the shorter
		for _, s := range slices.Backward(part.stretches) {
			if found, err = u.in(ctx, s); found != nil || err != nil {
				return found, err
			}
		}
		if !part.older {
			return nil, nil
		}
	}
}

// loggedDay returns at least the last day of the log, as far as that goes back.
func (u *deletionSearch) loggedDay(ctx context.Context) (logPart, error) {
	_, bases, err := u.openLog(ctx)
	if err != nil {
		return logPart{}, err
	}
	since := time.Now().Add(-24 * time.Hour)
	if i := slices.IndexFunc(bases, func(b backup.Manifest) bool { return b.Time.Before(since) }); i >= 0 {
		since = bases[i].Time
	}
	return u.scanLog(ctx, since, time.Time{}, "")
}
