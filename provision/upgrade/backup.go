package upgrade

import (
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/internal/hostio"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/system"
)

// backup saves a verified snapshot on the operator's machine if any node needs the
// upgrade. kubeadm's own rollback restores nothing.
func (u *clusterUpgrade) backup() phase.Phase {
	return phase.Phase{
		Name: "backup",
		Done: func(ctx context.Context) (bool, error) {
			for _, ih := range slices.Concat(u.Cluster.ControlPlanes(), u.workers()) {
				if due, err := u.needsUpgrade(ctx, ih); due || err != nil {
					return false, err
				}
			}
			return true, nil
		},
		Do: func(ctx context.Context) error {
			_, err := snapshot.TakeInPhase(ctx, u.Session, u.Backup)
			return err
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return snapshot.Explain(u.Backup), nil
		},
	}
}

// preUpgradeDir holds a master's manifests, keys and kubeconfigs from before this upgrade.
func (u *clusterUpgrade) preUpgradeDir() string { return path.Join(layout.PreUpgradeRoot, u.targetID) }

// saveKubernetesDir copies a master's manifests, keys and kubeconfigs before they change. An
// existing copy for the same target is kept, because it has the older state.
func (u *clusterUpgrade) saveKubernetesDir(ih inventory.Host) phase.Phase {
	h := u.On(ih.Name)
	return phase.Phase{
		Name: "keep", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			if due, err := u.needsUpgrade(ctx, ih); !due || err != nil {
				return err == nil, err
			}
			return hostio.Exists(ctx, h, u.preUpgradeDir()+"/admin.conf")
		},
		Do: func(ctx context.Context) error {
			return system.RunAll(ctx, h, []string{"sh", "-c", controlplane.CopyDirScript, "sh", "/etc/kubernetes", u.preUpgradeDir()})
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{
				Kind:     phase.ChangeFile,
				Name:     u.preUpgradeDir(),
				New:      true,
				Withheld: phase.WithheldSecret,
				Text:     fmt.Sprintf("a copy of /etc/kubernetes of %s", ih.Name),
			}}, nil
		},
	}
}
