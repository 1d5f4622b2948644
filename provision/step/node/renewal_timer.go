package node

import (
	"context"
	"path"

	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// RenewalTimerPhase names the phase that installs the timer for certificates, and its pending record.
const RenewalTimerPhase = declared.RenewalName

// renewalTimerSigns are the file that an installation writes first, and the one that a removal deletes last.
var renewalTimerSigns = []string{hostfiles.PendingFile(RenewalTimerPhase), templates.RenewalConfigPath}

func hasRenewalTimer(seen map[string]host.FileInfo) bool { return hasAny(seen, renewalTimerSigns) }

// HasRenewalTimer reports whether the host has any part of the timer that renews its certificates.
func (f HostFacts) HasRenewalTimer() bool { return f.traits.renewalTimer }

// RemoveRenewalTimer removes the timer that renews a master's certificates, if present.
func RemoveRenewalTimer(ctx context.Context, h host.Host) error {
	seen, err := h.Stat(ctx, append([]string{templates.BackupConfigPath}, renewalTimerSigns...)...)
	if err != nil || !hasRenewalTimer(seen) {
		return err
	}
	reload := []string{"systemctl", "daemon-reload"} // an interrupted run may have removed units that are still loaded
	if err := system.RunAll(ctx, h, reload); err != nil {
		return err
	}
	if err := system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, templates.RenewalTimer); err != nil {
		return err
	}
	if err := system.StopUnits(ctx, h, []string{"systemctl", "stop"}, templates.RenewalService); err != nil {
		return err
	}
	files := append(templates.RenewalUnits(), templates.RenewalStatePath)
	if _, shared := seen[templates.BackupConfigPath]; !shared {
		files = append(files, path.Dir(templates.BackupProgram))
	}
	return system.RunAll(ctx, h, append([]string{"rm", "-rf"}, files...), reload, append([]string{"rm", "-f"}, renewalTimerSigns...))
}
