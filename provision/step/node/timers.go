package node

import (
	"context"
	"path"
	"slices"

	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// Timer is all that a master may have for one of the jobs that it does by itself. The timers share one program.
type Timer struct {
	Name   string // of its declared set, of the phase that installs it, and of its pending record
	Config string // the path of its configuration
	Unit   string // the timer itself

	service    string   // the unit that the timer starts
	companions []string // other units that may be enabled
	unitFiles  []string
	data       []string // files and directories that go with it
}

// The timers.
var (
	BackupTimer = Timer{
		Name: declared.BackupsName, Config: templates.BackupConfigPath, Unit: templates.BackupTimer,
		service: templates.BackupService, companions: []string{templates.ReceiveSocket, templates.LogService},
		unitFiles: backupUnitFiles(), data: []string{templates.BackupCopyDir, templates.BackupStatePath, templates.LogStatePath},
	}
	RenewalTimer = Timer{
		Name: declared.RenewalName, Config: templates.RenewalConfigPath, Unit: templates.RenewalTimer,
		service: templates.RenewalService, unitFiles: templates.RenewalUnits(), data: []string{templates.RenewalStatePath},
	}

	// timers are those that the survey looks for, and that Reset removes.
	timers = []Timer{BackupTimer, RenewalTimer}
)

func backupUnitFiles() []string {
	paths := slices.Concat([]string{templates.LogUnit, templates.LogLabelFile().Path}, templates.BackupUnits(), templates.ReceiveUnits())
	for _, f := range templates.BackupLabelFiles() {
		paths = append(paths, f.Path)
	}
	return paths
}

// signs are the file that an installation writes first, and the one that a removal deletes last.
func (t Timer) signs() []string { return []string{hostfiles.PendingFile(t.Name), t.Config} }

// Has reports whether the survey has found the timer on the host, whole or in part.
func (f HostFacts) Has(t Timer) bool { return slices.Contains(f.traits.timers, t.Name) }

// IsOn reports whether a host has any of the timer's units or signs.
func (t Timer) IsOn(ctx context.Context, h host.Reader) (bool, error) {
	return system.Exists(ctx, h, slices.Concat(t.unitFiles, t.signs())...)
}

// Remove removes the timer from a host, if present, and the program with the last timer. It aborts a running
// job. Complete backups stay.
func (t Timer) Remove(ctx context.Context, h host.Host) error {
	if there, err := t.IsOn(ctx, h); err != nil || !there {
		return err
	}
	if err := t.stop(ctx, h); err != nil {
		return err
	}
	var others []string
	for _, other := range timers {
		if other.Name != t.Name {
			others = append(others, other.signs()...)
		}
	}
	shared, err := system.Exists(ctx, h, others...)
	if err != nil {
		return err
	}
	remove := []string{"rm", "-rf"}
	if !shared {
		remove = append(remove, path.Dir(templates.BackupProgram))
	}
	return system.RunAll(ctx, h,
		append([]string{"rm", "-f"}, t.unitFiles...),
		[]string{"systemctl", "daemon-reload"},
		append(remove, t.data...),
		append([]string{"rm", "-f"}, t.signs()...))
}

func (t Timer) stop(ctx context.Context, h host.Host) error {
	// An interrupted run may have removed units that systemd still has loaded.
	if err := system.RunAll(ctx, h, []string{"systemctl", "daemon-reload"}); err != nil {
		return err
	}
	disable := []string{"systemctl", "disable", "--now"}
	if err := system.StopUnits(ctx, h, disable, t.Unit); err != nil {
		return err
	}
	if err := system.StopUnits(ctx, h, []string{"systemctl", "stop"}, t.service); err != nil {
		return err
	}
	return system.StopUnits(ctx, h, disable, t.companions...)
}
