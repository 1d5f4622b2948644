package upgrade

import (
	"context"
	"io/fs"
	"path"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/step/node"
)

const stagingRoot = layout.StateDir + "/staged"

// stageDir holds the new binaries on a host until its upgrade, each under its final path.
func (u *clusterUpgrade) stageDir() string {
	if u.rollout != nil {
		return rolloutMark
	}
	return versionStageDir(u.Cluster)
}

func versionStageDir(c *inventory.Cluster) string {
	return path.Join(stagingRoot, c.Spec.Kubernetes.Version)
}

// stageBinaries sends the new binaries to a host, beside the ones that run.
func (u *clusterUpgrade) stageBinaries(ih inventory.Host) phase.Phase {
	return node.Sharing(u.Kit, phase.Over(phase.Phase{Name: "stage", Host: ih.Name}, phase.Items[bundle.Item]{
		Due: func(ctx context.Context) ([]bundle.Item, error) { return u.unstaged(ctx, ih) },
		Do: func(ctx context.Context, waiting []bundle.Item) error {
			h, err := node.SoftwareHost(u.Kit, ih, node.RunsEtcd(u.Kit, ih))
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
		Explain: func(item bundle.Item) phase.Change {
			return phase.Change{
				Kind:  phase.ChangeBinary,
				Name:  path.Join(u.stageDir(), item.Dest),
				Text:  item.Version,
				New:   true,
				Bytes: item.Size,
			}
		},
	}))
}

// unstaged returns the binaries to replace that are not yet staged on the host.
func (u *clusterUpgrade) unstaged(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	outdated, err := u.binariesToReplace(ctx, ih)
	if err != nil || len(outdated) == 0 {
		return nil, err
	}
	var paths []string
	for _, item := range outdated {
		paths = append(paths, path.Join(u.stageDir(), item.Dest))
	}
	seen, err := u.On(ih.Name).Stat(ctx, paths...)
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

// removeStaged removes the staging directory once everything is installed.
func (u *clusterUpgrade) removeStaged(ih inventory.Host) phase.Phase {
	h := u.On(ih.Name)
	clean := phase.Change{Kind: phase.ChangeClean, Name: stagingRoot}
	return phase.Phase{
		Name: "tidy", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			seen, err := h.Stat(ctx, stagingRoot)
			return len(seen) == 0, err
		},
		Do:      system.Running(h, "rm", "-rf", stagingRoot),
		After:   []string{"stage"},
		Explain: phase.Explains(clean),
		Foresee: phase.Foresees(phase.ToChange, clean),
	}
}
