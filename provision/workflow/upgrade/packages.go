package upgrade

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// olderPackages returns the bundle's packages that a host has in an older version. Newer
// ones from distribution updates are kept. With software from upstream, package updates are
// left to the host's administrator.
func (u *clusterUpgrade) olderPackages(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	if u.Bundle == nil || u.rollout != nil || u.Cluster.Spec.Software.Source == inventory.SourceUpstream {
		return nil, nil
	}
	older, err := node.OlderPackages(ctx, u.Kit, ih)
	if len(older) > 0 && u.Cluster.Balances(ih) && len(u.Remaining(u.Cluster.Balancers())) == 1 {
		phase.Tell(ctx, ih.Name+" keeps its older packages, because no other balancer could hold the endpoint meanwhile; add one, and upgrade again")
		return nil, err
	}
	return older, err
}

// upgradePackages upgrades a host's packages to the bundle's versions. A balancer releases the
// VIP first, because the package restarts HAProxy.
func (u *clusterUpgrade) upgradePackages(ih inventory.Host) phase.Phase {
	if u.Facts[ih.Name].Adopted && u.rollout == nil {
		return u.ownPackages(ih, "packages", hostpkg.Install, "from the host's repositories")
	}
	p := phase.Phase{
		Name: "packages", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			older, err := u.olderPackages(ctx, ih)
			if err != nil || len(older) > 0 || !u.Cluster.Balances(ih) {
				return err == nil && len(older) == 0, err
			}
			return balancer.Runs(ctx, u.Session, ih) // an interrupted run may have left it stopped
		},
		Do: func(ctx context.Context) error { return u.installNewerPackages(ctx, ih) },
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			older, err := u.olderPackages(ctx, ih)
			var changes []phase.Change
			for _, item := range older {
				changes = append(changes, phase.Change{
					Kind:  phase.ChangePackage,
					Name:  item.Package.Name,
					Text:  item.Package.Version,
					Bytes: item.Size,
				})
			}
			switch {
			case !u.Cluster.Balances(ih):
			case len(older) > 0:
				changes = append(changes, phase.Change{
					Kind: phase.ChangeRestart,
					Name: "haproxy, keepalived",
					Text: "when another balancer holds " + u.Cluster.Spec.LoadBalancer.VIP,
				})
			default:
				changes = append(changes, phase.Change{Kind: phase.ChangeStart, Name: "haproxy, keepalived"})
			}
			return changes, err
		},
	}
	if u.Cluster.Balances(ih) {
		// A master that was already down comes back by its own upgrade.
		serving := slices.DeleteFunc(u.Cluster.ControlPlanes(), func(m inventory.Host) bool { return u.nodes[m.Name].controlPlaneErr != nil })
		p.Needs = []phase.Check{balancer.StandbyReady(u.Session, ih, serving)}
		p.Undo = func(ctx context.Context) error { return balancer.Start(ctx, u.Session, ih) }
		p.Gate = balancer.Serves(u.Session, ih, serving)
		p.GateTimeout = timing.RestartTimeout
	}
	return node.Sharing(u.Kit, p)
}

func (u *clusterUpgrade) installNewerPackages(ctx context.Context, ih inventory.Host) error {
	older, err := u.olderPackages(ctx, ih)
	if err != nil {
		return err
	}
	if err := u.restoreBalancerFiles(ctx, ih); err != nil {
		return err
	}
	phase.Expect(ctx, node.TotalItemSize(older))
	if !u.Cluster.Balances(ih) {
		return node.InstallPackages(ctx, u.Kit, ih, older)
	}
	if len(older) > 0 {
		if err := balancer.ReleaseVIP(ctx, u.Session, ih); err != nil {
			return err
		}
		if err := node.InstallPackages(ctx, u.Kit, ih, older); err != nil {
			return err
		}
	}
	return balancer.Start(ctx, u.Session, ih)
}

// restoreBalancerFiles gives a balancer a file back that it has lost. It has run on without that, but would not start again.
func (u *clusterUpgrade) restoreBalancerFiles(ctx context.Context, ih inventory.Host) error {
	if !u.Cluster.RunsHAProxy(ih) {
		return nil
	}
	needed := []string{templates.HAProxyConfigPath, templates.HAProxyCAPath}
	if u.Cluster.Balances(ih) {
		needed = append(needed, templates.KeepalivedPath)
	}
	missing, err := hostfiles.Missing(ctx, u.On(ih.Name), needed)
	if err != nil || len(missing) == 0 {
		return err
	}
	for _, p := range balancer.Update(u.Kit, []inventory.Host{ih}).Phases {
		if p.Host == ih.Name && p.Do != nil {
			return p.Do(ctx)
		}
	}
	return nil
}
