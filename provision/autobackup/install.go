package autobackup

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/internal/declared"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
)

// Install sets up the inventory's backup schedule on the masters.
func Install() session.Workflow {
	w := node.OnRunningCluster("backup schedule", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		if k.Cluster.Spec.Backup.Schedule == "" {
			return nil, &failure.ConflictError{
				What: "the inventory does not say how often to take backups", Why: "spec.backup.schedule is not set",
				Run: "set it, for example to 6h, then run the same command again; --off removes the timers",
			}
		}
		return append([]phase.Stage{phase.One(node.ShareIdentity(k))}, Stages(k)...), CheckCredentials(ctx, k.Session)
	})
	w.Needs = isMaster
	return w
}

// Uninstall removes the schedule and keeps existing backups.
func Uninstall() session.Workflow {
	w := node.OnRunningCluster("backup schedule --off", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		if k.Cluster.Spec.Backup.Schedule != "" {
			phase.Tell(ctx, "the inventory still has spec.backup.schedule: the next apply sets the timers up again")
		}
		return []phase.Stage{k.InParallel(k.Cluster.ControlPlanes(), removeBackupTimer)}, nil
	})
	w.Needs = isMaster
	return w
}

func isMaster(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }

// Stages sets up scheduled backups on every master, if the inventory has a schedule.
// The binary is large and the masters are serving, so it goes to one at a time.
func Stages(k *node.Kit) []phase.Stage {
	if k.Cluster.Spec.Backup.Schedule == "" {
		return nil
	}
	return []phase.Stage{k.InSequence(k.Cluster.ControlPlanes(), backupTimer(k.Session).install)}
}

func backupTimer(s *session.Session) timer {
	return timer{
		phase: "schedule", units: declared.BackupUnits(s.Cluster), check: backupCheck, program: program,
		declare: func(ctx context.Context, d declared.Host, labelled bool) (declared.Set, error) {
			keys, err := copyCredentials(ctx, s)
			if err != nil {
				return declared.Set{}, err
			}
			set, err := d.Backups(keys, labelled)
			if err == nil {
				set.Stale, err = staleCopyFiles(ctx, s.On(d.Name), set)
			}
			return set, err
		},
		annotate: func(ctx context.Context, changes []phase.Change) ([]phase.Change, error) {
			keys, err := copyCredentials(ctx, s)
			if err == nil {
				explainCopyCredentials(s, changes, keys)
			}
			return changes, err
		},
	}
}

// removeBackupTimer removes the timer from a master.
func removeBackupTimer(k *node.Kit, ih inventory.Host) phase.Phase {
	h := k.On(ih.Name)
	return phase.Phase{
		Name: "unschedule", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			there, err := node.HasBackupSchedule(ctx, h)
			return !there, err
		},
		Do: func(ctx context.Context) error {
			return node.RemoveBackupSchedule(ctx, h)
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeClean, Name: templates.BackupTimer,
			Text: "stopped, disabled and removed, with the program that it runs and the keys of copies; backups stay in " + templates.BackupDir,
		}),
	}
}
