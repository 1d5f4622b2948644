package autobackup

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates"
)

// Install sets up the inventory's backup schedule on the masters.
func Install() session.Workflow {
	return node.OnRunningCluster("backup schedule", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		if k.Cluster.Spec.Backup.Schedule == "" {
			return nil, &failure.ConflictError{
				What: "the inventory does not say how often to take backups", Why: "spec.backup.schedule is not set",
				Run: "set it, for example to 6h, then run the same command again; --off removes the timers",
			}
		}
		return Stages(k), CheckCredentials(ctx, k.Session)
	})
}

// Uninstall removes the schedule and keeps existing backups.
func Uninstall() session.Workflow {
	return node.OnRunningCluster("backup schedule --off", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		if k.Cluster.Spec.Backup.Schedule != "" {
			phase.Tell(ctx, "the inventory still has spec.backup.schedule: the next apply sets the timers up again")
		}
		return []phase.Stage{k.InParallel(k.Cluster.ControlPlanes(), removeBackupTimer)}, nil
	})
}

// Stages sets up scheduled backups on every master, if the inventory has a schedule.
// The binary is large and the masters are serving, so it goes to one at a time.
func Stages(k *node.Kit) []phase.Stage {
	if k.Cluster.Spec.Backup.Schedule == "" {
		return nil
	}
	return []phase.Stage{k.InSequence(k.Cluster.ControlPlanes(), installBackupTimer)}
}

// installBackupTimer installs this program and its timer on a master.
func installBackupTimer(k *node.Kit, ih inventory.Host) phase.Phase {
	var checks []phase.Check
	for _, unit := range scheduleUnits(k.Session) {
		checks = append(checks, gate.UnitActive(k.Session, ih, unit))
	}
	return node.Sharing(k, phase.Phase{
		Name: "schedule", Host: ih.Name,
		Done:    func(ctx context.Context) (bool, error) { return timerInstalled(ctx, k, ih) },
		Do:      func(ctx context.Context) error { return installTimer(ctx, k, ih) },
		Gate:    checks,
		Explain: func(ctx context.Context) ([]phase.Change, error) { return explainTimer(ctx, k, ih) },
	})
}

// timerInstalled reports whether a master has exactly the wanted files, and runs their units.
func timerInstalled(ctx context.Context, k *node.Kit, ih inventory.Host) (bool, error) {
	h, files, err := scheduleFiles(ctx, k, ih)
	if err != nil {
		return false, err
	}
	if pending, err := hostfiles.Pending(ctx, h, "schedule", files); err != nil || len(pending) > 0 {
		return false, err
	}
	if stale, err := staleCopyFiles(ctx, h, files); err != nil || len(stale) > 0 {
		return false, err
	}
	for _, unit := range scheduleUnits(k.Session) {
		if up, err := system.UnitActive(ctx, h, unit); err != nil || !up {
			return false, err
		}
	}
	return true, nil
}

// installTimer uploads the files, and starts the units once the program has passed its check.
func installTimer(ctx context.Context, k *node.Kit, ih inventory.Host) error {
	s := k.Session
	_, files, err := scheduleFiles(ctx, k, ih)
	if err != nil {
		return err
	}
	h, err := node.SoftwareHost(k, ih, true)
	if err != nil {
		return err
	}
	stale, err := staleCopyFiles(ctx, h, files)
	if err != nil {
		return err
	}
	changed, err := hostfiles.MarkPending(ctx, h, "schedule", files, stale...)
	if err != nil {
		return err
	}
	for _, f := range files {
		for _, path := range changed {
			if path == f.Path {
				phase.Expect(ctx, f.Size)
			}
		}
	}
	if err := hostfiles.Put(ctx, h, files); err != nil {
		return err
	}
	labelled := slices.ContainsFunc(files, func(f host.File) bool { return f.Path == templates.BackupLabelFiles()[0].Path })
	if err := backupCheck.run(ctx, h, labelled); err != nil {
		return err
	}
	if err := removeStaleScheduleFiles(ctx, h, changed, files); err != nil {
		return err
	}
	commands := [][]string{{"systemctl", "daemon-reload"}}
	for _, unit := range scheduleUnits(s) {
		commands = append(commands, []string{"systemctl", "enable", unit}, []string{"systemctl", "restart", unit})
	}
	return hostfiles.Activate(ctx, h, "schedule", commands...)
}

// explainTimer lists what installTimer would change.
func explainTimer(ctx context.Context, k *node.Kit, ih inventory.Host) ([]phase.Change, error) {
	h, files, err := scheduleFiles(ctx, k, ih)
	if err != nil {
		return nil, err
	}
	explained, err := node.ExplainFiles(ctx, k, h, files[1:])
	if err != nil {
		return nil, err
	}
	keys, err := copyCredentials(ctx, k.Session)
	if err != nil {
		return nil, err
	}
	explainCopyCredentials(k.Session, explained, keys)
	stale, err := staleCopyFiles(ctx, h, files)
	for _, path := range stale {
		explained = append(explained, phase.Change{
			Kind: phase.ChangeClean, Name: path,
			Text: "removed: its place is no more among the copies",
		})
	}
	if err == nil {
		explained, err = withProgram(ctx, h, files[0], explained)
	}
	for _, unit := range scheduleUnits(k.Session) {
		explained = append(explained, phase.Change{Kind: phase.ChangeStart, Name: unit})
	}
	return explained, err
}

// withProgram puts the program before the other changes, unless the master has it.
func withProgram(ctx context.Context, h host.Reader, binary host.File, others []phase.Change) ([]phase.Change, error) {
	differ, err := hostfiles.Differing(ctx, h, []host.File{binary})
	if len(differ) == 0 {
		return others, err
	}
	return append([]phase.Change{{Kind: phase.ChangeBinary, Name: binary.Path, Text: "this program", Bytes: binary.Size}}, others...), err
}

// hasSELinux reports whether the program needs its label on a master.
func hasSELinux(ctx context.Context, k *node.Kit, ih inventory.Host) (bool, error) {
	platform, err := k.Platform(ctx, ih.Name)
	return platform.SELinux || k.Facts[ih.Name].HasSELinux(), err
}

// scheduleUnits returns a master's units: the timer and, if needed, the socket for copies.
func scheduleUnits(s *session.Session) []string {
	if s.Cluster.Spec.Backup.BetweenMasters() {
		return []string{templates.BackupTimer, templates.ReceiveSocket}
	}
	return []string{templates.BackupTimer}
}

// removeStaleScheduleFiles removes the changed paths that are no longer among files.
func removeStaleScheduleFiles(ctx context.Context, h host.Host, changed []string, files []host.File) error {
	var stale []string
	for _, path := range changed {
		if !slices.ContainsFunc(files, func(f host.File) bool { return f.Path == path }) {
			stale = append(stale, path)
		}
	}
	if len(stale) == 0 {
		return nil
	}
	if slices.Contains(stale, templates.ReceiveUnits()[0]) {
		if err := node.DisableReceiveSocket(ctx, h); err != nil {
			return err
		}
	}
	return system.RunAll(ctx, h, append([]string{"rm", "-f"}, stale...))
}

// scheduleFiles returns the files that a master needs, the binary first.
func scheduleFiles(ctx context.Context, k *node.Kit, ih inventory.Host) (host.Host, []host.File, error) {
	s := k.Session
	binary, err := program(ctx, s, ih)
	if err != nil {
		return nil, nil, err
	}
	keys, err := copyCredentials(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	labelled, err := hasSELinux(ctx, k, ih)
	if err != nil {
		return nil, nil, err
	}
	rendered, err := templates.BackupFiles(s.Cluster, ih, keys)
	if labelled {
		rendered = append(rendered, templates.BackupLabelFiles()...)
	}
	return s.On(ih.Name), append([]host.File{binary}, hostfiles.FromTemplates(rendered)...), err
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
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{
				Kind: phase.ChangeClean, Name: templates.BackupTimer,
				Text: "stopped, disabled and removed, with the program that it runs and the keys of copies; backups stay in " + templates.BackupDir,
			}}, nil
		},
	}
}
