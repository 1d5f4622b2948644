package backupcmd

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/boot"
	"github.com/ha-install/ha-install/provision/objects/stored"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

const logName = "the log of changes"

// loggedAfter is the log from just after one revision to another, or to its end if that is 0.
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

// withLog calls use with the log and its full backups, newest first.
func (u *deletionSearch) withLog(ctx context.Context, use func(*snapshot.Log, []backup.Manifest) error) error {
	s := session.ConnectAsync(ctx, u.cluster, u.base, cli.Dial(ctx))
	defer s.Close()
	log, err := snapshot.OpenLog(ctx, s, snapshot.LogOptions{Directory: BackupDirectory(u.base, u.directory), Expected: backup.Expected{Openers: u.openers}, Tell: u.tell})
	if err != nil {
		return err
	}
	defer log.Close()
	bases, err := log.Bases()
	if err == nil && len(bases) == 0 {
		err = errors.New("no full backup precedes it")
	}
	if err != nil {
		return err
	}
	return use(log, bases)
}

// scanLog reads the log from a full backup on. What it derives later goes into dir.
func (u *deletionSearch) scanLog(ctx context.Context, log *snapshot.Log, since backup.Manifest, dir string) (s source, err error) {
	s = source{name: logName, prefix: backup.PrefixOf(u.cluster.Spec.Kubeadm.ExtraArgs("apiServer"))}
	s.open = func(ctx context.Context, first, last int64) (stored.History, backup.Entry, error) {
		e, err := log.BackupAt(ctx, snapshot.Moment{Revision: first}, dir)
		return func(ctx context.Context, visit func(backup.Change) error) error {
			if err := backup.Changes(ctx, filepath.Join(e.Path, backup.SnapshotFile), visit); err != nil || first == last {
				return err
			}
			return loggedAfter(log, first, last)(ctx, visit)
		}, e, err
	}
	s.past, err = stored.Scan(ctx, loggedAfter(log, since.Snapshot.Revision, 0), s.prefix, since.Snapshot.Revision, u.namespaces)
	return s, err
}

// inLog reads ever more of the log, because most deletions are recent.
func (u *deletionSearch) inLog(ctx context.Context) (found *Selected, _ error) {
	if u.cluster == nil || !u.cluster.Spec.Backup.Log {
		return nil, nil
	}
	err := u.withLog(ctx, func(log *snapshot.Log, bases []backup.Manifest) (err error) {
		dir, remove, err := boot.TempDir(bases[0].Bytes())
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, remove()) }()
		before := len(u.misses)
		for back := 1; ; back *= 2 {
			s, err := u.scanLog(ctx, log, bases[min(back, len(bases))-1], dir)
			if err != nil {
				return err
			}
			u.misses = u.misses[:before] // the longer stretch includes the shorter
			if found, err = u.in(ctx, s); found != nil || err != nil || back >= len(bases) {
				return err
			}
		}
	})
	if err != nil && found == nil {
		u.miss(logName, "it cannot be read: "+err.Error())
		u.tell("warning: " + logName + " cannot be read: " + err.Error())
	}
	return found, ctx.Err()
}

// loggedDay returns the deletions of at least the last day, as far as the log goes back.
func (u *deletionSearch) loggedDay(ctx context.Context) (s source, _ error) {
	err := u.withLog(ctx, func(log *snapshot.Log, bases []backup.Manifest) (err error) {
		for len(bases) > 1 && time.Since(bases[0].Time) < 24*time.Hour {
			bases = bases[1:]
		}
		s, err = u.scanLog(ctx, log, bases[0], "")
		return err
	})
	return s, err
}
