package node

import (
	"context"
	"path"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// Reset removes Kubernetes, the timers and the identity from a node. It moves data and keys aside.
func Reset(k *Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "reset", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h := k.On(ih.Name)
			if err := RemoveBackupSchedule(ctx, h); err != nil {
				return err
			}
			if err := RemoveRenewalTimer(ctx, h); err != nil {
				return err
			}
			if err := removeIdentity(ctx, k, h); err != nil {
				return err
			}
			if err := Clean(ctx, h); err != nil {
				return err
			}
			// The next cluster may have another pod network: the runtime takes
			// the first file that it finds, and nodes would be Ready without one.
			// An adopted cluster may have nothing that would write the file again.
			if !k.Cluster.IsAdopted() {
				if err := hostfiles.MoveEntriesAside(ctx, h, templates.CNIConfigDir); err != nil {
					return err
				}
			}
			// Files saved by an upgrade belong to this cluster; the next must not reuse them.
			if err := hostfiles.MoveAside(ctx, h, layout.PreUpgradeRoot); err != nil {
				return err
			}
			// The next cluster may give the host another name, and other links.
			remove := append([]string{"rm", "-f", templates.NodeNamePath}, LinkSettingPaths()...)
			if err := system.RunAll(ctx, h, remove, []string{"rm", "-rf", templates.KubeletDropInRoot}, []string{"systemctl", "daemon-reload"}); err != nil {
				return err
			}
			return system.StopUnits(ctx, h, []string{"systemctl", "disable"}, "kubelet.service")
		},
	}
}

// Unmark removes the ownership marker and related state, but keeps step records. It runs
// last, so an interrupted reset can be repeated.
func Unmark(k *Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "disown", Host: ih.Name,
		Do: system.Running(k.On(ih.Name),
			"rm", "-rf", layout.MarkerFile, layout.StateDir+"/kubeadm",
			layout.StateDir+"/manifests", layout.StateDir+"/owed", state.RestoreRecord.Path,
			layout.RestoreDir,
		),
	}
}

// HasBackupSchedule reports whether a host has any file of the backup schedule. The
// configuration file is removed last.
func HasBackupSchedule(ctx context.Context, h host.Reader) (bool, error) {
	return system.Exists(ctx, h, append(scheduleUnitFiles(), backupScheduleSigns...)...)
}

// backupScheduleSigns are the file that an installation writes first, and the one that a removal deletes last.
var backupScheduleSigns = []string{hostfiles.PendingFile(declared.BackupsName), templates.BackupConfigPath}

// HasBackupSchedule reports whether the survey has found any part of the backup schedule on the host.
func (f HostFacts) HasBackupSchedule() bool { return f.traits.backupSchedule }

func scheduleUnitFiles() []string {
	paths := slices.Concat(templates.BackupUnits(), templates.ReceiveUnits())
	for _, f := range templates.BackupLabelFiles() {
		paths = append(paths, f.Path)
	}
	return paths
}

// RemoveBackupSchedule removes the backup schedule from a host, if present. It aborts a running
// backup and keeps complete ones.
func RemoveBackupSchedule(ctx context.Context, h host.Host) error {
	if there, err := HasBackupSchedule(ctx, h); err != nil || !there {
		return err
	}
	// An interrupted run may have removed units that systemd still has loaded.
	if err := system.RunAll(ctx, h, []string{"systemctl", "daemon-reload"}); err != nil {
		return err
	}
	if err := system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, templates.BackupTimer); err != nil {
		return err
	}
	if err := system.StopUnits(ctx, h, []string{"systemctl", "stop"}, templates.BackupService); err != nil {
		return err
	}
	if err := DisableReceiveSocket(ctx, h); err != nil {
		return err
	}
	seen, err := h.Stat(ctx, append([]string{templates.LogUnit}, renewalTimerSigns...)...)
	if err != nil {
		return err
	}
	if _, records := seen[templates.LogUnit]; records {
		if err := system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, templates.LogService); err != nil {
			return err
		}
	}
	remove := []string{"rm", "-rf"}
	if !hasRenewalTimer(seen) { // which runs the same program
		remove = append(remove, path.Dir(templates.BackupProgram))
	}
	return system.RunAll(ctx, h,
		append([]string{"rm", "-f", templates.LogUnit, templates.LogLabelFile().Path, templates.LogStatePath}, scheduleUnitFiles()...),
		[]string{"systemctl", "daemon-reload"},
		append(remove, templates.BackupCopyDir, templates.BackupStatePath, hostfiles.PendingFile(declared.BackupsName)),
		[]string{"rm", "-f", templates.BackupConfigPath})
}

// DisableReceiveSocket stops and disables the socket for copies. The caller removes its unit files.
func DisableReceiveSocket(ctx context.Context, h host.Host) error {
	return system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, templates.ReceiveSocket)
}
