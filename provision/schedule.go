package provision

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/schedule"
	"github.com/ha-install/ha-install/templates"
)

// ScheduleBackups sets up the inventory's backup schedule on the masters.
func ScheduleBackups() Workflow {
	return onRunningCluster("backup schedule", func(ctx context.Context, k *apply) ([]phase.Stage, error) {
		if k.Cluster.Spec.Backup.Schedule == "" {
			return nil, &ConflictError{
				What: "the inventory does not say how often to take backups", Why: "spec.backup.schedule is not set",
				Run: "set it, for example to 6h, then run the same command again; --off removes the timers",
			}
		}
		return k.scheduling(), k.schedulable(ctx)
	})
}

// UnscheduleBackups removes the schedule and keeps existing backups.
func UnscheduleBackups() Workflow {
	return onRunningCluster("backup schedule --off", func(ctx context.Context, k *apply) ([]phase.Stage, error) {
		if k.Cluster.Spec.Backup.Schedule != "" {
			phase.Tell(ctx, "the inventory still has spec.backup.schedule: the next apply sets the timers up again")
		}
		return []phase.Stage{phase.AtOnce(k.Cluster.ControlPlanes(), k.unschedule)}, nil
	})
}

// scheduling sets up scheduled backups on every master, if the inventory has a schedule.
// The binary is large and the masters are serving, so it goes to one at a time.
func (a *apply) scheduling() []phase.Stage {
	if a.Cluster.Spec.Backup.Schedule == "" {
		return nil
	}
	return []phase.Stage{phase.InTurn(a.Cluster.ControlPlanes(), a.schedule)}
}

// schedule installs this program and its timer on a master.
func (a *apply) schedule(ih inventory.Host) phase.Phase {
	var gate []phase.Check
	for _, unit := range a.scheduleUnits() {
		gate = append(gate, a.unitActive(ih, unit))
	}
	return phase.Phase{
		Name: "schedule", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, files, err := a.scheduleFiles(ctx, ih)
			if err != nil {
				return false, err
			}
			owed, err := changes(ctx, h, "schedule", files)
			if err != nil || len(owed) > 0 {
				return false, err
			}
			if stale, err := staleCopies(ctx, h, files); err != nil || len(stale) > 0 {
				return false, err
			}
			for _, unit := range a.scheduleUnits() {
				if up, err := active(ctx, h, unit); err != nil || !up {
					return false, err
				}
			}
			return true, nil
		},
		Do: func(ctx context.Context) error {
			h, files, err := a.scheduleFiles(ctx, ih)
			if err != nil {
				return err
			}
			stale, err := staleCopies(ctx, h, files)
			if err != nil {
				return err
			}
			changed, err := owe(ctx, h, "schedule", files, stale...)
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
			if err := putFiles(ctx, h, files); err != nil {
				return err
			}
			if _, err := h.Query(ctx, checkTurn()...); err != nil {
				return fmt.Errorf("the uploaded program cannot run scheduled backups on this host: %w", err)
			}
			if err := removeStale(ctx, h, changed, files); err != nil {
				return err
			}
			commands := [][]string{{"systemctl", "daemon-reload"}}
			for _, unit := range a.scheduleUnits() {
				commands = append(commands, []string{"systemctl", "enable", unit}, []string{"systemctl", "restart", unit})
			}
			return settle(ctx, h, "schedule", commands...)
		},
		Gate: gate,
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			h, files, err := a.scheduleFiles(ctx, ih)
			if err != nil {
				return nil, err
			}
			differ, err := differing(ctx, h, files[:1])
			if err != nil {
				return nil, err
			}
			explained, err := a.explainFiles(ctx, h, files[1:])
			if err != nil {
				return nil, err
			}
			keys, err := a.copyKeys(ctx)
			if err != nil {
				return nil, err
			}
			a.tellKeys(explained, keys)
			stale, err := staleCopies(ctx, h, files)
			for _, path := range stale {
				explained = append(explained, phase.Change{Kind: changeClean, Name: path, Text: "removed: its place is no more among the copies"})
			}
			if len(differ) > 0 {
				explained = append([]phase.Change{{Kind: changeBinary, Name: templates.BackupProgram, Text: "this program", Bytes: files[0].Size}}, explained...)
			}
			for _, unit := range a.scheduleUnits() {
				explained = append(explained, phase.Change{Kind: changeStart, Name: unit})
			}
			return explained, err
		},
	}
}

// scheduleUnits returns a master's units: the timer and, if needed, the socket for copies.
func (s *Site) scheduleUnits() []string {
	if s.Cluster.Spec.Backup.BetweenMasters() {
		return []string{templates.BackupTimer, templates.ReceiveSocket}
	}
	return []string{templates.BackupTimer}
}

// removeStale removes the changed paths that are no longer among files.
func removeStale(ctx context.Context, h host.Host, changed []string, files []host.File) error {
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
		if err := endReceiving(ctx, h); err != nil {
			return err
		}
	}
	return runAll(ctx, h, append([]string{"rm", "-f"}, stale...))
}

// checkTurn returns the command that tests whether a master can run scheduled backups.
func checkTurn() []string {
	return []string{templates.BackupProgram, "backup", "turn", "--check", "--config", templates.BackupConfigPath}
}

// scheduleFiles returns the files that a master needs, the binary first.
func (a *apply) scheduleFiles(ctx context.Context, ih inventory.Host) (host.Host, []host.File, error) {
	h, err := a.host(ih.Name)
	if err != nil {
		return nil, nil, err
	}
	binary, err := program(ctx)
	if err != nil {
		return nil, nil, err
	}
	keys, err := a.copyKeys(ctx)
	if err != nil {
		return nil, nil, err
	}
	rendered, err := templates.BackupFiles(a.Cluster, ih, keys)
	return h, append([]host.File{binary}, hostFiles(rendered)...), err
}

// thisProgram returns the path of this binary. Tests substitute a smaller one.
var thisProgram = os.Executable

// program returns this binary as a file to upload to masters.
func program(ctx context.Context) (host.File, error) {
	file, err := thisProgram()
	if err != nil {
		return host.File{}, err
	}
	f, err := hashedProgram()
	f.Open = func() (io.ReadCloser, error) {
		r, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		return phase.Count(ctx, r), nil
	}
	return f, err
}

// hashedProgram checks and hashes this binary, once for all masters.
var hashedProgram = sync.OnceValues(func() (host.File, error) {
	f := host.File{Path: templates.BackupProgram, Mode: 0o755}
	file, err := thisProgram()
	if err == nil {
		err = runsAnywhere(file)
	}
	if err == nil {
		f.Sum, f.Size, err = sumOfFile(file)
	}
	return f, err
})

// runsAnywhere rejects a binary that is dynamically linked or not built for Linux.
func runsAnywhere(file string) error {
	refuse := func(why string) error {
		return &ConflictError{What: file + " cannot be put on the masters", Why: why, Run: "the same command with a Linux binary of ha-install from `make build`"}
	}
	f, err := elf.Open(file)
	var format *elf.FormatError
	if errors.As(err, &format) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return refuse("it is not a Linux executable")
	}
	if err != nil {
		return err
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			return refuse("it is dynamically linked")
		}
	}
	return nil
}

// unschedule removes the timer from a master.
func (s *apply) unschedule(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "unschedule", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, err := s.host(ih.Name)
			if err != nil {
				return false, err
			}
			there, err := scheduled(ctx, h)
			return !there, err
		},
		Do: func(ctx context.Context) error {
			h, err := s.host(ih.Name)
			if err != nil {
				return err
			}
			return endSchedule(ctx, h)
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeClean, Name: templates.BackupTimer, Text: "stopped, disabled and removed, with the program that it runs and the keys of copies; backups stay in " + templates.BackupDir}}, nil
		},
	}
}

// scheduled reports whether a host has any file of the backup schedule. The
// configuration file is removed last.
func scheduled(ctx context.Context, h host.Reader) (bool, error) {
	seen, err := h.Stat(ctx, append(scheduleUnitFiles(), templates.BackupConfigPath)...)
	return len(seen) > 0, err
}

func scheduleUnitFiles() []string {
	return slices.Concat(templates.BackupUnits(), templates.ReceiveUnits())
}

// endSchedule removes the backup schedule from a host, if present. It aborts a running
// backup and keeps complete ones.
func endSchedule(ctx context.Context, h host.Host) error {
	if there, err := scheduled(ctx, h); err != nil || !there {
		return err
	}
	// An interrupted run may have removed units that systemd still has loaded.
	if err := runAll(ctx, h, []string{"systemctl", "daemon-reload"}); err != nil {
		return err
	}
	if err := endUnits(ctx, h, []string{"systemctl", "disable", "--now"}, templates.BackupTimer); err != nil {
		return err
	}
	if err := endUnits(ctx, h, []string{"systemctl", "stop"}, templates.BackupService); err != nil {
		return err
	}
	if err := endReceiving(ctx, h); err != nil {
		return err
	}
	return runAll(ctx, h,
		append([]string{"rm", "-f"}, scheduleUnitFiles()...),
		[]string{"systemctl", "daemon-reload"},
		[]string{"rm", "-rf", path.Dir(templates.BackupProgram), templates.BackupCopyDir, templates.BackupStatePath, owedFile("schedule")},
		[]string{"rm", "-f", templates.BackupConfigPath})
}

// LoadTurn reads the configuration of a scheduled run on a master.
func LoadTurn(config, version string) (Turn, error) {
	c, err := schedule.ReadConfig(config)
	return Turn{Config: c, Version: version, State: templates.BackupStatePath}, err
}

// TurnConfig is the path of that configuration.
const TurnConfig = templates.BackupConfigPath
