package reset

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/step/wipe"
)

// wipeHosts deletes the secrets last, but before the markers, which tell the next run where the backup is.
func (r *clusterReset) wipeHosts() phase.List {
	all, masters := r.owned(r.Cluster.Spec.Hosts), r.owned(r.Cluster.ControlPlanes())
	if r.KeepSecrets {
		return phase.List{}.StepWhen(len(all) > 0, phase.Announce("keep-secrets", wipe.Kept(all, "of --keep-secrets"), nil))
	}
	others := r.owned(append(inventory.DedicatedBalancers(r.Cluster.Spec.Hosts), r.Cluster.Workers()...))
	return phase.List{}.
		Append(phase.InParallel(others, r.wipe)).
		StepWhen(len(masters) > 0, r.judgeBackup(masters)).
		Append(phase.InSequence(masters, r.wipeMaster)) // they share backups, which are fetched once
}

func (r *clusterReset) wipe(ih inventory.Host) phase.Phase {
	return wipe.Leaver{Session: r.Session, Host: ih, Directory: r.Backup.Directory}.Phase()
}

func (r *clusterReset) wipeMaster(ih inventory.Host) phase.Phase {
	p := r.wipe(ih)
	wiped := p.Done
	p.Done = func(ctx context.Context) (bool, error) {
		if !r.backupSuffices {
			return true, nil
		}
		return wiped(ctx)
	}
	p.After = []string{"reset"} // a plan has no backup to judge
	p.Foresee = func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
		if r.skipBackupReason() != "" && !strings.Contains(r.note(), afterBackup) {
			return phase.AlreadyDone, nil, nil
		}
		changes, err := p.Explain(ctx)
		return phase.ToChange, changes, err
	}
	return p
}

// judgeBackup decides whether the masters' keys and data may go.
func (r *clusterReset) judgeBackup(masters []inventory.Host) phase.Phase {
	return phase.Phase{Name: "way-back", Gate: []phase.Check{{Name: "this machine to verify the backup", Run: func(ctx context.Context) error {
		lack := r.whatBackupLacks(ctx)
		if r.backupSuffices = lack == ""; !r.backupSuffices && ctx.Err() == nil {
			phase.Tell(ctx, wipe.Kept(masters, lack+". They are the only way back"))
		}
		return ctx.Err()
	}}}}
}

// whatBackupLacks returns "" if the backup of this run, or of the interrupted one, can replace the masters' files.
func (r *clusterReset) whatBackupLacks(ctx context.Context) string {
	_, dir, taken := strings.Cut(r.note(), afterBackup)
	if !taken {
		return "no backup was taken"
	}
	e := backup.Read(dir)
	switch {
	case e.Err != nil:
		return "this machine does not have the backup " + dir
	case e.Manifest.Keys == nil:
		return "the backup holds no keys"
	case !e.Manifest.Quorum:
		return "the backup was taken without quorum, so another member may have later writes"
	case r.backupPath != "": // it has just been verified
		return ""
	}
	if report, err := backup.Verify(ctx, dir, backup.Expected{Cluster: r.Cluster.Metadata.Name}); err != nil || !report.Whole {
		return "the backup " + dir + " does not pass its verification"
	}
	return ""
}
