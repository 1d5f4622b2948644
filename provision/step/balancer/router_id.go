package balancer

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
)

// changeRouterID stops keepalived on the other hosts, so the VIP holder changes its router ID
// first. Peers with different IDs ignore each other, and both would hold the VIP. It also
// returns the order in which to configure the balancers, which restarts them.
func changeRouterID(k *node.Kit, balancers []inventory.Host) ([]phase.Stage, []inventory.Host) {
	all := node.KeepalivedHosts(k.Cluster, k.Facts)
	if len(node.WithStaleRouterID(k.Cluster, k.Facts, all)) == 0 {
		return nil, balancers
	}
	holder := all[0]
	ordered := slices.Clone(balancers)
	if i := slices.IndexFunc(ordered, func(h inventory.Host) bool { return h.Name == holder.Name }); i > 0 {
		ordered = slices.Insert(slices.Delete(ordered, i, i+1), 0, holder)
	}
	suspend := func(ih inventory.Host) phase.Phase { return suspendKeepalived(k.Session, ih, holder) }
	return []phase.Stage{phase.InSequence(node.WithStaleRouterID(k.Cluster, k.Facts, all[1:]), suspend)}, ordered
}

// suspendKeepalived stops keepalived on a host until it is reconfigured.
func suspendKeepalived(s *session.Session, ih, holder inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "silence", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			up, err := system.UnitActive(ctx, s.On(ih.Name), "keepalived")
			return !up, err
		},
		Needs: []phase.Check{vipNotMovedTo(s, ih, holder)},
		// Disabled, too: it must not announce the old ID again when the host reboots.
		Do: system.Running(s.On(ih.Name), "systemctl", "disable", "--now", "keepalived.service"),
		Explain: func(context.Context) ([]phase.Change, error) {
			what := "router ID"
			if s.Cluster.Former() != nil {
				what = "endpoint"
			}
			return []phase.Change{{
				Kind: phase.ChangeRun, Name: "keepalived of " + ih.Name,
				Text: "stops, until " + holder.Name + ", which holds the VIP, has the new " + what,
			}}, nil
		},
	}
}

// vipNotMovedTo checks that the VIP has not moved to a host whose keepalived is about to
// stop.
func vipNotMovedTo(s *session.Session, ih, holder inventory.Host) phase.Check {
	vip := s.Cluster.Spec.LoadBalancer.VIP
	return phase.Check{Name: vip + " to stay on " + holder.Name, Run: func(ctx context.Context) error {
		var held [2]bool
		for i, name := range []string{ih.Name, holder.Name} {
			var err error
			if held[i], err = node.HoldsVIP(ctx, s.Cluster, s.On(name)); err != nil {
				return err
			}
		}
		if held[0] && !held[1] {
			return fmt.Errorf("it has moved to %s; run the same command again", ih.Name)
		}
		return nil
	}}
}
