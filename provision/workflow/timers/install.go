package timers

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// Install sets up the inventory's backup schedule on the masters.
func Install() session.Workflow {
	w := node.OnRunningCluster("backup schedule", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		if k.Cluster.Spec.Backup.Schedule == "" {
			return nil, &failure.ConflictError{
				What: "the inventory schedules no backups", Why: whyUnscheduled(k.Cluster),
				Run: "set spec.backup.schedule, for example to 24h, then run the same command again; --off removes the timers",
			}
		}
		return append([]phase.Stage{phase.One(node.ShareIdentity(k))}, Stages(k)...), CheckCredentials(ctx, k.Session)
	})
	w.Needs = isMaster
	return w
}

// Uninstall removes the schedule and keeps existing backups.
func Uninstall() session.Workflow {
	w := node.OnRunningCluster("backup schedule --off", func(_ context.Context, k *node.Kit) ([]phase.Stage, error) {
		stages := []phase.Stage{k.InParallel(k.Cluster.ControlPlanes(), removeBackupTimer)}
		if k.Cluster.Spec.Backup.Schedule != "" {
			const text = "warning: the next apply turns scheduled backups on again. To keep them off, set spec.backup.schedule to off in the inventory"
			stages = append(stages, phase.One(phase.Announce("next-apply", text, nil)))
		}
		return stages, nil
	})
	w.Needs = isMaster
	return w
}

func isMaster(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }

func whyUnscheduled(c *inventory.Cluster) string {
	if c.Spec.Backup.IsOff() {
		return "spec.backup.schedule is off"
	}
	return "an adopted cluster has no schedule by default"
}

// Stages sets up scheduled backups on every master, or removes them if the inventory turns them off.
func Stages(k *node.Kit) []phase.Stage {
	b, masters := k.Cluster.Spec.Backup, k.Cluster.ControlPlanes()
	have := mastersWith(k, node.BackupTimer)
	switch {
	case b.IsOff() && len(have) > 0:
		return []phase.Stage{k.InParallel(have, removeBackupTimer)}
	case b.Schedule == "":
		return nil
	}
	each := k.InSequence // the program is large, and the masters are serving
	if !k.Established {
		each = k.InParallel // SendProgram has brought it
	}
	stages := []phase.Stage{each(masters, backupTimer(k).install)}
	if !k.Established || len(have) == 0 {
		stages = append(stages, k.InParallel(masters, startFirstBackup))
	}
	if b.ByDefault() && len(b.Copies) > 0 {
		stages = append(stages, phase.One(tellLeftOut(k.Session)))
	}
	return stages
}

// SendProgram returns the step that brings the program to a master of a new cluster, if Stages will need it there.
// It can run beside other work, because it starts nothing.
func (l Lacks) SendProgram(k *node.Kit, ih inventory.Host) []phase.Phase {
	if l.backups != nil || k.Cluster.Spec.Backup.Schedule == "" {
		return nil
	}
	return []phase.Phase{backupTimer(k).sendProgram(k, ih)}
}

// startFirstBackup does not wait for the timer's next tick, nor for the backup. It follows all masters' timers,
// so that each can receive the backup. If the run is killed before it, the timers do the same within a minute.
func startFirstBackup(k *node.Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "first-backup", Host: ih.Name,
		Do:      system.Running(k.On(ih.Name), "systemctl", "start", "--no-block", templates.BackupService),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRun, Name: templates.BackupService, Text: "runs now, so that one of the masters takes the first backup"}),
	}
}

// tellLeftOut names the destinations to which the default schedule sends nothing.
func tellLeftOut(s *session.Session) phase.Phase {
	tell := func(ctx context.Context) error {
		keys, err := copyCredentials(ctx, s)
		for i, k := range keys {
			if k.LeftOut != "" {
				phase.Tell(ctx, fmt.Sprintf("warning: %s gets only the backups that you take yourself; the masters send nothing there: %s",
					s.Cluster.Spec.Backup.Copies[i].To, k.LeftOut))
			}
		}
		return err
	}
	return phase.Phase{Name: "copies", Gate: []phase.Check{{Name: "the destinations of copies", Run: tell}}}
}

func backupTimer(k *node.Kit) timer {
	s := k.Session
	return timer{
		Timer: node.BackupTimer, units: declared.BackupUnits(s.Cluster), check: backupCheckFor(k), program: program,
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
			if !k.Established { // SendProgram has its own line
				changes = slices.DeleteFunc(changes, func(change phase.Change) bool { return change.Kind == phase.ChangeBinary })
			}
			keys, err := copyCredentials(ctx, s)
			if err == nil {
				explainCopyCredentials(s, changes, keys)
			}
			return changes, err
		},
	}
}

var removeBackupTimer = removal(node.BackupTimer, "unschedule",
	"stopped, disabled and removed, with the program that it runs and the keys of copies; backups stay in "+templates.BackupDir)
