package upgrade

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/haproxy"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostpkg"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates/timing"
)

// olderPackages returns the bundle's packages that a host has in an older version. Newer
// ones from distribution updates are kept. With software from upstream, package updates are
// left to the host's administrator.
func (u *clusterUpgrade) olderPackages(ctx context.Context, ih inventory.Host) ([]bundle.Item, error) {
	if u.Bundle == nil || u.Cluster.Spec.Software.Source == inventory.SourceUpstream {
		return nil, nil
	}
	return node.OlderPackages(ctx, u.Kit, ih)
}

// upgradePackages upgrades a host's packages to the bundle's versions. A balancer releases the
// VIP first, because the package restarts HAProxy.
func (u *clusterUpgrade) upgradePackages(ih inventory.Host) phase.Phase {
	if u.Facts[ih.Name].Adopted {
		return u.ownPackages(ih, "packages", hostpkg.Install, "from the host's repositories")
	}
	p := phase.Phase{
		Name: "packages", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			older, err := u.olderPackages(ctx, ih)
			if err != nil || len(older) > 0 || !u.Cluster.Balances(ih) {
				return err == nil && len(older) == 0, err
			}
			return u.balancerRuns(ctx, ih) // an interrupted run may have left it stopped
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
		if len(u.Cluster.Balancers()) > 1 {
			p.Needs = []phase.Check{u.standbyBalancerReady(ih)}
		}
		p.Undo = func(ctx context.Context) error {
			h, err := u.Host(ih.Name)
			if err != nil {
				return err
			}
			return startBalancer(ctx, h)
		}
		p.Gate = []phase.Check{gate.UnitActive(u.Session, ih, "haproxy"), gate.UnitActive(u.Session, ih, "keepalived"), u.backendsUp(ih)}
		p.GateTimeout = timing.RestartTimeout
	}
	return p
}

func (u *clusterUpgrade) installNewerPackages(ctx context.Context, ih inventory.Host) error {
	older, err := u.olderPackages(ctx, ih)
	if err != nil {
		return err
	}
	h, err := u.Host(ih.Name)
	if err != nil {
		return err
	}
	phase.Expect(ctx, node.TotalItemSize(older))
	if !u.Cluster.Balances(ih) {
		return node.InstallPackages(ctx, u.Kit, ih, older)
	}
	if len(older) > 0 {
		if err := system.RunAll(ctx, h, []string{"systemctl", "stop", "keepalived.service"}); err != nil {
			return err
		}
		if err := node.InstallPackages(ctx, u.Kit, ih, older); err != nil {
			return err
		}
	}
	return startBalancer(ctx, h)
}

func startBalancer(ctx context.Context, h host.Host) error {
	return system.RunAll(ctx, h, []string{"systemctl", "start", "haproxy.service", "keepalived.service"})
}

// balancerRuns says whether a balancer's daemons run.
func (u *clusterUpgrade) balancerRuns(ctx context.Context, ih inventory.Host) (bool, error) {
	h, err := u.Host(ih.Name)
	if err != nil {
		return false, err
	}
	for _, unit := range gate.BalancerUnits {
		if up, err := system.UnitActive(ctx, h, unit.Name); !up || err != nil {
			return false, err
		}
	}
	return true, nil
}

// standbyBalancerReady checks that another balancer can take the VIP.
func (u *clusterUpgrade) standbyBalancerReady(ih inventory.Host) phase.Check {
	return phase.Check{Name: "a balancer other than " + ih.Name, Run: func(ctx context.Context) error {
		var seen []error
		for _, other := range u.Cluster.Balancers() {
			if other.Name == ih.Name {
				continue
			}
			err := gate.UnitActive(u.Session, other, "keepalived").Run(ctx)
			if err == nil {
				err = u.backendsUp(other).Run(ctx)
			}
			if err == nil {
				return nil
			}
			seen = append(seen, err)
		}
		return fmt.Errorf("none can take %s: %w", u.Cluster.Spec.LoadBalancer.VIP, phase.Join(seen...))
	}}
}

// backendsUp checks that a balancer has every master up. It skips masters that were
// already down; their own upgrade brings them back.
func (u *clusterUpgrade) backendsUp(ih inventory.Host) phase.Check {
	return phase.Check{Name: ih.Name + " to balance", Run: func(ctx context.Context) error {
		h, err := u.Host(ih.Name)
		if err != nil {
			return err
		}
		view, err := balancer.APIServerBackend.ReadState(ctx, h)
		if err != nil {
			return err
		}
		for _, master := range u.Cluster.ControlPlanes() {
			if server, _ := view.Server(master.Name); server.State != haproxy.Up && u.nodes[master.Name].controlPlaneErr == nil {
				return fmt.Errorf("on %s, %s is %s", ih.Name, master.Name, server)
			}
		}
		return nil
	}}
}

// vipHolderLast orders balancers so that the VIP moves once.
func (u *clusterUpgrade) vipHolderLast(ctx context.Context) ([]inventory.Host, error) {
	held := map[string]bool{}
	if u.Cluster.Spec.LoadBalancer.VIP == "" {
		return u.Cluster.Balancers(), nil
	}
	for _, ih := range u.Cluster.Balancers() {
		h, err := u.Host(ih.Name)
		if err != nil {
			return nil, err
		}
		if held[ih.Name], err = system.HoldsAddress(ctx, h, u.Cluster.Spec.LoadBalancer.VIP); err != nil {
			return nil, err
		}
	}
	all := u.Cluster.Balancers()
	slices.SortStableFunc(all, func(a, b inventory.Host) int {
		switch {
		case held[a.Name] == held[b.Name]:
			return 0
		case held[a.Name]:
			return 1
		}
		return -1
	})
	return all, nil
}
