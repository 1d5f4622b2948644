package balancer

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// Retire stops the balancer on a host. The VIP moves to another balancer.
func Retire(s *session.Session, ih inventory.Host, after ...phase.Check) phase.Phase {
	h := s.On(ih.Name)
	return phase.Phase{
		Name: "retire", Host: ih.Name, Gate: after,
		Done: func(ctx context.Context) (bool, error) {
			seen, err := h.Stat(ctx, templates.KeepalivedPath)
			return len(seen) == 0, err
		},
		Do: func(ctx context.Context) error {
			return stopUnits(ctx, h)
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeClean, Name: ih.Name,
			Text: "its balancer: keepalived gives the VIP up and is disabled, as HAProxy is; their files are moved aside",
		}),
	}
}

// Reset stops the balancer on a host and moves its files aside.
func Reset(k *node.Kit, ih inventory.Host) phase.Phase {
	name := "reset"
	if ih.Role != inventory.RoleLoadBalancer {
		name = "reset-balancer" // this node already has a "reset" phase
	}
	return phase.Phase{
		Name: name, Host: ih.Name,
		Do: func(ctx context.Context) error {
			h := k.On(ih.Name)
			if !k.Cluster.BalancingOn(ih).HasLocalBalancer(ih) {
				return stopUnits(ctx, h)
			}
			vrrp, err := system.ReadOptional(ctx, h, templates.KeepalivedPath)
			if err != nil {
				return err
			}
			if hostfiles.HasHeader(vrrp) { // the inventory has another mode than the host
				return stopUnits(ctx, h)
			}
			return stopLocal(ctx, h)
		},
	}
}

func tellLeftAlone(ctx context.Context, h host.Host, c hostfiles.Config) {
	phase.Tell(ctx, h.Name()+": left "+c.Unit+" alone: "+c.Path+" was not written by ha-install")
}

// stopUnits stops keepalived first, so it releases the VIP while HAProxy still serves.
// keepalived's configuration is removed last, because it tells a later run that work
// remains. A daemon whose configuration ha-install did not write is left alone.
func stopUnits(ctx context.Context, h host.Host) error {
	b, err := hostfiles.ReadBalancer(ctx, h)
	if err != nil {
		return err
	}
	files := []string{templates.HAProxyConfigPath, templates.HAProxyCAPath, templates.KeepalivedPath}
	if b.HAProxy.Owner == hostfiles.Others { // its configuration may name the CA
		files = []string{templates.KeepalivedPath}
	}
	for _, c := range []hostfiles.Config{b.Keepalived, b.HAProxy} {
		if c.Owner == hostfiles.Others {
			tellLeftAlone(ctx, h, c)
			files = slices.DeleteFunc(files, func(p string) bool { return p == c.Path })
		} else if err := system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, c.Unit); err != nil {
			return err
		}
	}
	for _, p := range files {
		if err := hostfiles.MoveAside(ctx, h, p); err != nil {
			return err
		}
	}
	return nil
}
