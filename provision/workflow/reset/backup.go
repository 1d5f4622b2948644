package reset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates/timing"
)

// snapshotSourceTimeout is how long a reset waits for a member that can serve a snapshot: all
// masters may have just booted.
const snapshotSourceTimeout = 30 * time.Second

// backup takes a snapshot before anything is stopped.
func (r *clusterReset) backup() phase.Phase {
	return phase.Phase{
		Name: "backup",
		Done: func(ctx context.Context) (bool, error) {
			why := r.skipBackupReason()
			if why != "" {
				phase.Tell(ctx, why)
			}
			return why != "", nil
		},
		Do: r.takeBackup,
	}
}

// skipBackupReason returns why the backup is skipped, or "" if one is required.
func (r *clusterReset) skipBackupReason() string {
	there := false
	for _, ih := range r.owned(r.Cluster.ControlPlanes()) {
		there = there || r.seen[ih.Name].manifest || r.seen[ih.Name].data
	}
	earlier := r.findInterrupted()
	switch {
	case earlier.gone:
		return "no backup is taken of the remaining data: " + earlier.String()
	case !there:
		return "no backup is taken: no master of the cluster has etcd"
	case r.NoBackup:
		return "no backup is taken because of --no-backup. " + noBackupWarning
	}
	return ""
}

// noBackupWarning explains the consequence of a reset without a backup.
const noBackupWarning = "Writes since the last backup survive only in the files moved aside on the masters: etcd's data as /var/lib/etcd.ha-install-*, the cluster's keys as /etc/kubernetes.ha-install-*"

// takeBackup continues without a backup only if there is no quorum and no member serves a
// snapshot: a dead cluster must be resettable too. Any other failure, such as a local one,
// stops the reset before any change.
func (r *clusterReset) takeBackup(ctx context.Context) error {
	here := r.Only(r.isOwned) // a master of another cluster has other data
	now, err := awaitSnapshotSource(ctx, here)
	if err == nil {
		var b snapshot.Result
		if b, err = snapshot.TakeInPhase(ctx, here, r.Backup.BeforeRepair()); err == nil {
			r.backupPath, err = filepath.Abs(b.Path) // the next run may start in another directory
			return err
		}
		now = here.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true})
	}
	if ctx.Err() != nil {
		return err
	}
	// Members that we cannot ask, or with expired certificates, may be healthy and have all their data.
	members := slices.DeleteFunc(here.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		return !r.seen[ih.Name].Established || !r.seen[ih.Name].manifest // half installed, or half reset
	})
	err = cmp.Or(status.RequireEtcdAccess(ctx, here, now, members, nil), err)
	var expired *failure.ConflictError
	if late := status.RequireValidCertificates(ctx, here, here.Cluster.ControlPlanes(), nil); errors.As(late, &expired) {
		err = expired
	}
	if now.State.HasQuorum() || now.State == quorum.Split || !isNoSnapshotSource(err) {
		return fmt.Errorf("%w\nnothing was taken down; use --no-backup to reset without a backup", err)
	}
	text := fmt.Sprintf("warning: no member can serve a snapshot, so the current data has no backup: %s\n%s",
		strings.Join(now.Reasons, "; "), noBackupWarning)
	if e := r.findInterrupted(); len(e.masters) > 0 {
		text += "\n" + e.String()
	}
	phase.Tell(ctx, text)
	return nil
}

// awaitSnapshotSource waits until a member can serve a snapshot, and returns the last verdict. The
// error is a *quorum.Error or comes from ctx.
func awaitSnapshotSource(ctx context.Context, s *session.Session) (now quorum.Verdict, err error) {
	waiting, cancel := timing.WithTimeout(ctx, snapshotSourceTimeout, timing.SurveyTrips)
	defer cancel()
	err = phase.Wait(waiting, phase.Check{Name: "a member that can serve a snapshot", Run: func(ctx context.Context) error {
		v := s.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
		if ctx.Err() == nil || now.State == "" { // a cancelled probe is incomplete
			now = v
		}
		if snapshot.Possible(now) {
			return nil
		}
		return errors.New(strings.Join(now.Reasons, "; "))
	}})
	if err == nil || ctx.Err() != nil {
		return now, err
	}
	_, err = quorum.SnapshotSources(now)
	return now, err
}

// isNoSnapshotSource reports whether a backup failed because no member served a snapshot.
func isNoSnapshotSource(err error) bool {
	return errors.Is(err, snapshot.ErrNoSnapshot) || errors.As(err, new(*quorum.Error))
}
