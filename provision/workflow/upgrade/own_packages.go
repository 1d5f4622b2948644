package upgrade

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/step/node"
)

// downloadOwnPackages proves, before any node is drained, that each adopted host gets the new packages.
func (u *clusterUpgrade) downloadOwnPackages() []phase.Stage {
	hosts := slices.DeleteFunc(u.Cluster.Nodes(), func(ih inventory.Host) bool { return !u.UsesPackages(ih) || u.waits(ih) })
	if len(hosts) == 0 {
		return nil
	}
	return []phase.Stage{phase.InParallel(hosts, func(ih inventory.Host) phase.Phase {
		return u.ownPackages(ih, "download", hostpkg.Download, "downloaded; a source that names the old minor gets the new one")
	})}
}

// ownPackages is a step of upgrading Kubernetes with an adopted host's package manager.
func (u *clusterUpgrade) ownPackages(ih inventory.Host, name string, mode hostpkg.Mode, text string) phase.Phase {
	return phase.Over(phase.Phase{Name: name, Host: ih.Name}, phase.Items[string]{
		Due: func(ctx context.Context) ([]string, error) { return node.OlderKubernetes(ctx, u.Kit, ih) },
		Do:  func(ctx context.Context, _ []string) error { return node.UpgradeKubernetes(ctx, u.Kit, ih, mode) },
		Explain: func(name string) phase.Change {
			return phase.Change{Kind: phase.ChangePackage, Name: name, Text: u.Cluster.Spec.Kubernetes.Version + ", " + text}
		},
	})
}
