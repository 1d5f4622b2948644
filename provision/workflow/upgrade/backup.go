package upgrade

import (
	"context"
	"path"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// backup saves a verified snapshot if any node needs the upgrade.
// kubeadm's own rollback restores nothing.
func (u *clusterUpgrade) backup() phase.Phase {
	return snapshot.KeepBackup(u.Session, u.Backup, u.changeName(), func(ctx context.Context) (bool, error) {
		for _, ih := range slices.Concat(u.Cluster.ControlPlanes(), u.workers()) {
			if due, err := u.needsUpgrade(ctx, ih); due || err != nil {
				return false, err
			}
		}
		return true, nil
	})
}

// changeName marks the backup until the run has finished.
func (u *clusterUpgrade) changeName() string { return "upgrade to " + u.targetID }

// preUpgradeDir holds a master's manifests, keys and kubeconfigs from before this upgrade.
func (u *clusterUpgrade) preUpgradeDir() string { return path.Join(layout.PreUpgradeRoot, u.targetID) }

// saveKubernetesDir copies a master's manifests, keys and kubeconfigs before they change. An
// existing copy for the same target is kept, because it has the older state.
func (u *clusterUpgrade) saveKubernetesDir(ih inventory.Host) phase.Phase {
	h := u.On(ih.Name)
	p := snapshot.KeepKubernetesDir(h, u.preUpgradeDir())
	p.Done = func(ctx context.Context) (bool, error) {
		if due, err := u.needsUpgrade(ctx, ih); !due || err != nil {
			return err == nil, err
		}
		return system.Exists(ctx, h, u.preUpgradeDir()+"/admin.conf")
	}
	return p
}
