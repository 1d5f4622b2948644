package reset

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/node"
)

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
	m := r.seen[ih.Name].Marker
	m.TakenDown = r.note()
	err := system.WriteJSON(ctx, r.On(ih.Name), layout.MarkerFile, 0o644, m)
	if errors.As(err, new(*host.NoSpaceError)) {
		return nil // a full disk must not block the reset
	}
	return err
}

// afterBackup precedes the backup's path, which ends a note.
const afterBackup = "after a backup to "

// note records who reset the cluster, when, and where this run or the interrupted one
// saved the backup.
func (r *clusterReset) note() string {
	if e := r.findInterrupted(); r.backupPath == "" && e.note != "" {
		return e.note
	}
	backup := "without a backup"
	if r.backupPath != "" {
		backup = afterBackup + r.backupPath
	}
	return fmt.Sprintf("%s by %s, %s", time.Now().UTC().Format(time.RFC3339), r.Operation.Operator, backup)
}
