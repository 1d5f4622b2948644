package upgrade

import (
	"context"
	"io/fs"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
)

// needsUpgrade reports whether a node needs the upgrade. The first answer is cached, so it stays
// true after this run upgrades the node.
func (u *clusterUpgrade) needsUpgrade(ctx context.Context, ih inventory.Host) (bool, error) {
	return u.due.get(ih.Name, func() (bool, error) {
		current, err := u.upToDate(ctx, ih)
		return !current, err
	})
}

// upToDate reports whether a node has nothing left to upgrade.
func (u *clusterUpgrade) upToDate(ctx context.Context, ih inventory.Host) (bool, error) {
	if u.rollout != nil {
		return u.rollout.upToDate(ctx, ih)
	}
	if !u.nodes[ih.Name].atVersion(u.Cluster.Spec.Kubernetes.Version) || u.needsEtcdStep() && ih.Role == inventory.RoleControlPlane {
		return false, nil
	}
	outdated, err := u.binariesToReplace(ctx, ih)
	if err != nil || len(outdated) > 0 {
		return false, err
	}
	h, files, err := node.Files(ctx, u.Kit, ih, node.LinkSettingPaths()...) // they are not worth a drain
	if err != nil {
		return false, err
	}
	if ih.Role == inventory.RoleControlPlane && u.Outage() == nil { // hardening alone is not worth an outage
		manifest, err := h.ReadFile(ctx, layout.EtcdManifest)
		if err != nil {
			return false, err
		}
		if _, changed, err := controlplane.HardenedManifest(manifest); err != nil || changed { // written by an older ha-install
			return false, err
		}
	}
	if pending, err := hostfiles.Pending(ctx, h, "configure", files); err != nil || len(pending) > 0 {
		return false, err
	}
	pending, err := u.pendingSettings(ctx, ih)
	return len(pending) == 0, err
}

// binariesToReplace returns the bundle's binaries that are missing or different on a host before
// its upgrade. The result is cached, because the host hashes 400 MB for it.
func (u *clusterUpgrade) binariesToReplace(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	return u.binaries.get(ih.Name, func() ([]bundle.Item, error) { return u.differingBinaries(ctx, ih) })
}

func (u *clusterUpgrade) differingBinaries(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	h := u.On(ih.Name)
	if u.Bundle == nil {
		missing, err := node.MissingTools(ctx, h, u.Cluster.SoftwareRoles(ih), u.Cluster.Spec.Kubernetes.Version)
		if err == nil && !missing.Empty() {
			err = missing.NotInstalled()
		}
		return nil, err
	}
	if u.rollout != nil {
		return nil, nil
	}
	all, err := u.ItemsOf(ctx, ih)
	if err != nil {
		return nil, err
	}
	var items []bundle.Item
	var dests []string
	for _, item := range all {
		if item.Kind == bundle.KindBinary || item.Kind == bundle.KindCNIPlugin {
			items, dests = append(items, item), append(dests, item.Dest)
		}
	}
	seen, err := h.Stat(ctx, dests...)
	if err != nil {
		return nil, err
	}
	var outdated []bundle.Item
	for _, item := range items {
		if at, ok := seen[item.Dest]; !ok || at.Sum != item.SHA256 || at.Mode.Perm() != fs.FileMode(item.Mode) {
			outdated = append(outdated, item)
		}
	}
	return outdated, nil
}
