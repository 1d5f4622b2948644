package upgrade

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"path"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/snapshot"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

const stagingRoot = layout.StateDir + "/staged"

// stageDir holds the new binaries on a host until its upgrade, each under its final path.
func (u *Upgrade) stageDir() string { return path.Join(stagingRoot, u.Cluster.Spec.Kubernetes.Version) }

// preUpgradeDir holds a master's manifests, keys and kubeconfigs from before this upgrade.
func (u *Upgrade) preUpgradeDir() string { return path.Join(layout.PreUpgradeRoot, u.targetID) }

// computeTargetID names the upgrade's target: the version, plus a hash of the settings if the
// version is unchanged.
func (u *Upgrade) computeTargetID(ctx context.Context) (string, error) {
	to := u.Cluster.Spec.Kubernetes.Version
	running, _, err := u.clusterConfigs(ctx)
	if err != nil || running.version != to {
		return to, err
	}
	documents, err := u.Documents(u.Cluster.ControlPlanes()[0], kubeadm.Init{EtcdExisting: true})
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(documents)
	return fmt.Sprintf("%s-%x", to, sum[:4]), nil
}

// stageBinaries sends the new binaries to a host, beside the ones that run.
func (u *Upgrade) stageBinaries(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "stage", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			waiting, err := u.unstaged(ctx, ih)
			return err == nil && len(waiting) == 0, err
		},
		Do: func(ctx context.Context) error {
			waiting, err := u.unstaged(ctx, ih)
			if err != nil {
				return err
			}
			h, err := u.Host(ih.Name)
			if err != nil {
				return err
			}
			phase.Expect(ctx, node.TotalItemSize(waiting))
			files := make([]host.File, 0, len(waiting))
			for _, item := range waiting {
				files = append(files, node.BundleFile(ctx, u.Kit, item, path.Join(u.stageDir(), item.Dest), fs.FileMode(item.Mode)))
			}
			return hostfiles.Put(ctx, h, files)
		},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			waiting, err := u.unstaged(ctx, ih)
			var changes []phase.Change
			for _, item := range waiting {
				changes = append(changes, phase.Change{Kind: phase.ChangeBinary, Name: path.Join(u.stageDir(), item.Dest), Text: item.Version, New: true, Bytes: item.Size})
			}
			return changes, err
		},
	}
}

// binariesToReplace returns the bundle's binaries that are missing or different on a host before
// its upgrade. The result is cached, because the host hashes 400 MB for it.
func (u *Upgrade) binariesToReplace(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	return u.binaries.get(ih.Name, func() ([]bundle.Item, error) { return u.differingBinaries(ctx, ih) })
}

func (u *Upgrade) differingBinaries(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	h, err := u.Host(ih.Name)
	if err != nil {
		return nil, err
	}
	if u.Bundle == nil {
		missing, err := node.MissingTools(ctx, h, u.Cluster.SoftwareRoles(ih), u.Cluster.Spec.Kubernetes.Version)
		if err == nil && !missing.Empty() {
			err = missing.NotInstalled()
		}
		return nil, err
	}
	var items []bundle.Item
	var dests []string
	for _, item := range u.Bundle.For(u.Cluster.SoftwareRoles(ih)...) {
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

// unstaged returns the binaries to replace that are not yet staged on the host.
func (u *Upgrade) unstaged(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	outdated, err := u.binariesToReplace(ctx, ih)
	if err != nil || len(outdated) == 0 {
		return nil, err
	}
	h, err := u.Host(ih.Name)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, item := range outdated {
		paths = append(paths, path.Join(u.stageDir(), item.Dest))
	}
	seen, err := h.Stat(ctx, paths...)
	if err != nil {
		return nil, err
	}
	var waiting []bundle.Item
	for i, item := range outdated {
		if seen[paths[i]].Sum != item.SHA256 || seen[paths[i]].Mode.Perm() != fs.FileMode(item.Mode) {
			waiting = append(waiting, item)
		}
	}
	return waiting, nil
}

// saveKubernetesDir copies a master's manifests, keys and kubeconfigs before they change. An
// existing copy for the same target is kept, because it has the older state.
func (u *Upgrade) saveKubernetesDir(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "keep", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			if due, err := u.needsUpgrade(ctx, ih); !due || err != nil {
				return err == nil, err
			}
			h, err := u.Host(ih.Name)
			if err != nil {
				return false, err
			}
			seen, err := h.Stat(ctx, u.preUpgradeDir()+"/admin.conf")
			return len(seen) > 0, err
		},
		Do: func(ctx context.Context) error {
			h, err := u.Host(ih.Name)
			if err != nil {
				return err
			}
			return system.RunAll(ctx, h, []string{"sh", "-c", controlplane.CopyDirScript, "sh", "/etc/kubernetes", u.preUpgradeDir()})
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: phase.ChangeFile, Name: u.preUpgradeDir(), New: true, Withheld: phase.WithheldSecret, Text: fmt.Sprintf("a copy of /etc/kubernetes of %s", ih.Name)}}, nil
		},
	}
}

// backup saves a verified snapshot on the operator's machine if any node needs the
// upgrade. kubeadm's own rollback restores nothing.
func (u *Upgrade) backup() phase.Phase {
	return phase.Phase{
		Name: "backup",
		Done: func(ctx context.Context) (bool, error) {
			for _, ih := range u.Cluster.Nodes() {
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

// removeStaged removes the staging directory once everything is installed.
func (u *Upgrade) removeStaged(ih inventory.Host) phase.Phase {
	explain := func() []phase.Change { return []phase.Change{{Kind: phase.ChangeClean, Name: stagingRoot}} }
	return phase.Phase{
		Name: "tidy", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, err := u.Host(ih.Name)
			if err != nil {
				return false, err
			}
			seen, err := h.Stat(ctx, stagingRoot)
			return len(seen) == 0, err
		},
		Do: func(ctx context.Context) error {
			h, err := u.Host(ih.Name)
			if err != nil {
				return err
			}
			return system.RunAll(ctx, h, []string{"rm", "-rf", stagingRoot})
		},
		After:   []string{"stage"},
		Explain: func(context.Context) ([]phase.Change, error) { return explain(), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, explain(), nil
		},
	}
}
