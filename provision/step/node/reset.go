package node

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// Reset removes Kubernetes, the timers and the identity from a node. It moves data and keys aside.
func Reset(k *Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "reset", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h := k.On(ih.Name)
			for _, t := range timers {
				if err := t.Remove(ctx, h); err != nil {
					return err
				}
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
			if err := system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, declared.TunnelFilter); err != nil {
				return err
			}
			// The next cluster may give the host another name, and other links.
			remove := slices.Concat([]string{"rm", "-f", templates.NodeNamePath}, LinkSettingPaths(), templates.PathsOfDefaults())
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
			layout.RestoreDir, rebootHourFile,
		),
	}
}
