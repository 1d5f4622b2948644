package autobackup

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/internal/diskspace"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/schedule"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/units"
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

// lackOfSpace is a suffix for the run's outcome if etcd's disk now lacks the space for a repair. That refuses no
// backup, and deletes none that is to be kept: space can be freed before a restore, but a missing backup is lost.
func (t ScheduledRun) lackOfSpace(database int64) string {
	free, err := diskspace.Free(filepath.Join(t.Root, kubehost.EtcdDir))
	needed := diskspace.ForRepairs(database)
	if err != nil || free >= needed { // status reports a disk that cannot be read
		return ""
	}
	return fmt.Sprintf("; warning: %s has %s free, and a restore needs %s: lower spec.backup.keep, or free space",
		kubehost.EtcdDir, units.Bytes(free), units.Bytes(needed))
}

// takeOrAdopt takes the period's backup, or adopts one that was taken but not recorded.
func (t ScheduledRun) takeOrAdopt(ctx context.Context, run *phase.Runner, d schedule.Decision, view schedule.View, turn *schedule.Turn, cfg *tls.Config, own []backup.Entry) (schedule.BackupRecord, snapshot.Result, error) {
	for _, e := range own {
		if d.Kind != schedule.Adopt || e.Manifest.Time.Before(d.Period) {
			break
		}
		r, err := backup.Verify(ctx, e.Path, backup.Expected{Cluster: t.Config.Cluster, CASHA256: t.master().CAFingerprint(ctx)})
		if err != nil {
			return schedule.BackupRecord{}, snapshot.Result{}, err
		}
		if r.Whole {
			made := snapshot.Result{Path: e.Path, Manifest: e.Manifest}
			return backupRecordOf(made, d, view), made, nil
		}
	}
	seal, err := t.seal(ctx)
	if err != nil {
		return schedule.BackupRecord{}, snapshot.Result{}, err
	}
	members := etcd.NewMembers(t.targets(view, cfg), nil)
	defer members.Close()
	made, err := snapshot.TakeOnMaster(ctx, t.master(), members, t.Config.Cluster, t.Version, snapshot.Options{
		Directory: t.Config.Directory, Seal: seal, Spare: backupHeadroom, Prefer: view.Self.Name, Sure: turn.Held, Room: t.Room, Scheduled: true,
	}, run)
	return backupRecordOf(made, d, view), made, err
}

// targets returns the voters as this master reaches them: its own over loopback, the
// others at their addresses, all with its own certificate.
func (t ScheduledRun) targets(view schedule.View, cfg *tls.Config) []etcd.Target {
	var targets []etcd.Target
	for _, m := range view.Voters {
		target := etcd.Target{
			Name: m.Name, PeerURL: m.PeerURL, ClientURL: m.ClientURL, RemoteURL: m.ClientURL, Dial: (&net.Dialer{}).DialContext,
			TLS: func(context.Context) (*tls.Config, error) { return cfg, nil },
		}
		if m.ID == view.Self.ID {
			target.ClientURL = t.endpoint()
		}
		targets = append(targets, target)
	}
	return targets
}

func backupRecordOf(b snapshot.Result, d schedule.Decision, view schedule.View) schedule.BackupRecord {
	m := b.Manifest
	return schedule.BackupRecord{ClusterID: view.Cluster, Period: d.Period, Time: m.Time, Took: m.Took, Host: view.Self.Name, Path: b.Path, From: m.From,
		Revision: m.Snapshot.Revision, Bytes: m.Snapshot.Bytes, SHA256: m.Snapshot.SHA256, Keys: m.Keys != nil}
}
