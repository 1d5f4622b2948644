package balancer

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// ReleaseVIP stops keepalived, which hands the VIP to another balancer at once.
func ReleaseVIP(ctx context.Context, s *session.Session, ih inventory.Host) error {
	return systemctl(ctx, s, ih, "stop", "keepalived.service")
}

// Start starts a balancer's daemons.
func Start(ctx context.Context, s *session.Session, ih inventory.Host) error {
	return systemctl(ctx, s, ih, "start", "haproxy.service", "keepalived.service")
}

func systemctl(ctx context.Context, s *session.Session, ih inventory.Host, args ...string) error {
	return system.RunAll(ctx, s.On(ih.Name), append([]string{"systemctl"}, args...))
}

// Runs reports whether a balancer's daemons run.
func Runs(ctx context.Context, s *session.Session, ih inventory.Host) (bool, error) {
	for _, unit := range gate.BalancerUnits {
		if up, err := system.UnitActive(ctx, s.On(ih.Name), unit.Name); !up || err != nil {
			return false, err
		}
	}
	return true, nil
}

// Serves returns the checks that a balancer runs, and has the masters up.
func Serves(s *session.Session, ih inventory.Host, masters []inventory.Host) []phase.Check {
	return []phase.Check{gate.UnitActive(s, ih, "haproxy"), gate.UnitActive(s, ih, "keepalived"), backendsUp(s, ih, masters)}
}

// StandbyReady checks that another balancer can take the VIP, and has the masters up. A cluster's only balancer passes.
func StandbyReady(s *session.Session, ih inventory.Host, masters []inventory.Host) phase.Check {
	return phase.Check{Name: "a balancer other than " + ih.Name, Run: func(ctx context.Context) error {
		var seen []error
		for _, other := range s.Cluster.Balancers() {
			if other.Name == ih.Name {
				continue
			}
			err := gate.UnitActive(s, other, "keepalived").Run(ctx)
			if err == nil {
				err = requireVIP(ctx, s, other)
			}
			if err == nil {
				err = backendsUp(s, other, masters).Run(ctx)
			}
			if err == nil {
				return nil
			}
			seen = append(seen, err)
		}
		if len(seen) == 0 {
			return nil
		}
		return fmt.Errorf("none can take %s: %w", s.Cluster.Spec.LoadBalancer.VIP, phase.Join(seen...))
	}}
}

// requireVIP reads the file again, because this run may have written it.
func requireVIP(ctx context.Context, s *session.Session, ih inventory.Host) error {
	if !slices.Contains(s.Admission().MissedVIP, ih.Name) {
		return nil
	}
	config, err := s.On(ih.Name).ReadFile(ctx, templates.KeepalivedPath)
	if err == nil && !gatekeeper.NamesVIP(config, s.Cluster.Spec.LoadBalancer.VIP) {
		err = fmt.Errorf("the keepalived of %s has another VIP; `ha-install apply INVENTORY` corrects it", ih.Name)
	}
	return err
}

func backendsUp(s *session.Session, ih inventory.Host, masters []inventory.Host) phase.Check {
	return phase.Check{Name: ih.Name + " to balance", Run: func(ctx context.Context) error {
		view, err := APIServerBackend.ReadState(ctx, s.On(ih.Name))
		if err != nil {
			return err
		}
		for _, master := range s.Remaining(masters) {
			server, known := view.Server(master.Name)
			if !known {
				return fmt.Errorf("%s does not know %s; `ha-install apply INVENTORY` adds it", ih.Name, master.Name)
			}
			if server.State != haproxy.Up {
				return fmt.Errorf("on %s, %s is %s", ih.Name, master.Name, server)
			}
		}
		return nil
	}}
}

// VIPHolderLast orders hosts so that the VIP moves once if they stop in turn.
func VIPHolderLast(ctx context.Context, s *session.Session, hosts []inventory.Host) ([]inventory.Host, error) {
	var others, holders []inventory.Host
	for _, ih := range hosts {
		holds := false
		if vip := s.Cluster.Spec.LoadBalancer.VIP; vip != "" && s.Cluster.Balances(ih) {
			var err error
			if holds, err = system.HoldsAddress(ctx, s.On(ih.Name), vip); err != nil {
				return nil, err
			}
		}
		if holds {
			holders = append(holders, ih)
		} else {
			others = append(others, ih)
		}
	}
	return slices.Concat(others, holders), nil
}
