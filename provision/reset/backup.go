package reset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/status"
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

// interruptedReset describes an interrupted reset.
type interruptedReset struct {
	masters []string // the masters it reached; empty if there was no such reset
	note    string   // the note it wrote on them
	gone    bool     // one of them no longer has etcd
}

func (e interruptedReset) String() string {
	return fmt.Sprintf("an earlier reset started on %s, %s", strings.Join(e.masters, ", "), e.note)
}

func (r *clusterReset) findInterrupted() (e interruptedReset) {
	for _, ih := range r.owned(r.Cluster.ControlPlanes()) {
		if f := r.seen[ih.Name]; f.TakenDown != "" {
			e.masters, e.note, e.gone = append(e.masters, ih.Name), f.TakenDown, e.gone || !f.manifest
		}
	}
	return e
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
	// Members with expired certificates may be healthy and have all their data.
	var expired *failure.ConflictError
	if late := status.RequireValidCertificates(ctx, here, here.Cluster.ControlPlanes(), nil); errors.As(late, &expired) {
		err = expired
	}
	if now.State.HasQuorum() || now.State == quorum.Split || !isNoSnapshotSource(err) {
		return fmt.Errorf("%w\nnothing was taken down; use --no-backup to reset without a backup", err)
	}
	text := fmt.Sprintf("warning: no member can serve a snapshot, so the current data has no backup: %s\n%s", strings.Join(now.Reasons, "; "), noBackupWarning)
	if e := r.findInterrupted(); len(e.masters) > 0 {
		text += "\n" + e.String()
	}
	phase.Tell(ctx, text)
	return nil
}

// awaitSnapshotSource waits until a member can serve a snapshot, and returns the last verdict. The
// error is a *quorum.Error or comes from ctx.
func awaitSnapshotSource(ctx context.Context, s *session.Session) (now quorum.Verdict, err error) {
	waiting, cancel := context.WithTimeout(ctx, snapshotSourceTimeout)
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
	var refused *quorum.Error
	return errors.Is(err, snapshot.ErrNoSnapshot) || errors.As(err, &refused)
}

// resetMaster marks the master before resetting it. If this run is killed, the next one
// knows not to take a backup from it.
func (r *clusterReset) resetMaster(ih inventory.Host) phase.Phase {
	p := node.Reset(r.Kit, ih)
	reset := p.Do
	p.Do = func(ctx context.Context) error {
		if err := r.markResetStarted(ctx, ih); err != nil {
			return err
		}
		return reset(ctx)
	}
	return p
}

func (r *clusterReset) markResetStarted(ctx context.Context, ih inventory.Host) error {
	h, err := r.Host(ih.Name)
	if err != nil {
		return err
	}
	m := r.seen[ih.Name].Marker
	m.TakenDown = r.note()
	content, err := json.Marshal(m)
	if err != nil {
		return err
	}
	_, err = h.Upload(ctx, host.File{Path: layout.MarkerFile, Mode: 0o644, Content: content})
	var full *host.NoSpaceError
	if errors.As(err, &full) {
		return nil // a full disk must not block the reset
	}
	return err
}

// note records who reset the cluster, when, and where this run or the interrupted one
// saved the backup.
func (r *clusterReset) note() string {
	if e := r.findInterrupted(); r.backupPath == "" && e.note != "" {
		return e.note
	}
	backup := "without a backup"
	if r.backupPath != "" {
		backup = "after a backup to " + r.backupPath
	}
	return fmt.Sprintf("%s by %s, %s", time.Now().UTC().Format(time.RFC3339), r.Operation.Operator, backup)
}
