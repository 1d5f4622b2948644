package node

import (
	"context"
	"encoding/json"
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
	resident   bool     // it has a job in templates.LogService, which stays as long as another timer has one
	data       []string // files and directories that go with it
}

// The timers.
var (
	BackupTimer = Timer{
		Name: declared.BackupsName, Config: templates.BackupConfigPath, Unit: templates.BackupTimer,
		service: templates.BackupService, companions: []string{templates.ReceiveSocket}, resident: true,
		unitFiles: backupUnitFiles(), data: []string{templates.BackupCopyDir, templates.BackupStatePath, templates.LogStatePath},
	}
	RenewalTimer = Timer{
		Name: declared.RenewalName, Config: templates.RenewalConfigPath, Unit: templates.RenewalTimer,
		service: templates.RenewalService, unitFiles: templates.RenewalUnits(), data: []string{templates.RenewalStatePath, templates.BallastPath},
	}
	// Watcher is no timer, but is installed and removed like one.
	Watcher = Timer{
		Name: declared.AlertsName, Config: templates.AlertsConfigPath, Unit: templates.LogService, resident: true,
		data: []string{templates.AlertsReceiversPath, templates.AlertsStatePath, templates.AlertsLedgerPath, templates.AlertsTestedPath},
	}

	// timers are those that the survey looks for, and that Reset removes.
	timers = []Timer{BackupTimer, RenewalTimer, Watcher}
)

func backupUnitFiles() []string {
	paths := slices.Concat(templates.BackupUnits(), templates.ReceiveUnits())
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
	residentFiles, err := t.leaveResident(ctx, h)
	if err != nil {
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
		slices.Concat([]string{"rm", "-f"}, residentFiles, t.unitFiles),
		[]string{"systemctl", "daemon-reload"},
		append(remove, t.data...),
		append([]string{"rm", "-f"}, t.signs()...))
}

var disable = []string{"systemctl", "disable", "--now"}

// leaveResident ends the timer's job in templates.LogService. If that was the last one, it returns the unit's files, to be removed.
func (t Timer) leaveResident(ctx context.Context, h host.Host) (files []string, _ error) {
	if !t.resident {
		return nil, nil
	}
	stays, err := t.sharesResident(ctx, h)
	if err != nil {
		return nil, err
	}
	if !stays {
		return []string{templates.LogUnit, templates.LogLabelFile().Path}, system.StopUnits(ctx, h, disable, templates.LogService)
	}
	if _, err := hostfiles.MarkPending(ctx, h, t.Name, nil, t.Config); err != nil { // a sign must outlast the configuration
		return nil, err
	}
	if err := system.RunAll(ctx, h, append([]string{"rm", "-rf", t.Config}, t.data...)); err != nil {
		return nil, err
	}
	return nil, system.StopUnits(ctx, h, []string{"systemctl", "try-restart"}, templates.LogService)
}

// sharesResident reports whether the other job of templates.LogService is configured.
func (t Timer) sharesResident(ctx context.Context, h host.Reader) (bool, error) {
	if t.Name != declared.AlertsName {
		return system.Exists(ctx, h, templates.AlertsConfigPath)
	}
	data, err := system.ReadOptional(ctx, h, templates.BackupConfigPath)
	var backups templates.BackupConfig
	return json.Unmarshal(data, &backups) == nil && backups.Log, err
}

func (t Timer) stop(ctx context.Context, h host.Host) error {
	// An interrupted run may have removed units that systemd still has loaded.
	if err := system.RunAll(ctx, h, []string{"systemctl", "daemon-reload"}); err != nil {
		return err
	}
	if t.service == "" {
		return nil
	}
	if err := system.StopUnits(ctx, h, disable, t.Unit); err != nil {
		return err
	}
	if err := system.StopUnits(ctx, h, []string{"systemctl", "stop"}, t.service); err != nil {
		return err
	}
	return system.StopUnits(ctx, h, disable, t.companions...)
}
