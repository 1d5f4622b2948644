package balancer

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// Stages sets up the balancers. If they replace other hosts, the VIP is handed over.
// The old holder learns of the new hosts, they start as its VRRP peers, and only then
// does it release the VIP, announcing that at once.
func Stages(k *node.Kit) []phase.Stage { return append(ownStages(k), updateFormer(k)...) }

func ownStages(k *node.Kit) []phase.Stage {
	if k.Cluster.BalancesLocally() {
		return []phase.Stage{localStage(k)}
	}
	stages, balancers := changeRouterID(k, NewcomersLast(k.Cluster.Balancers(), k.Facts))
	retiring := node.RetiringBalancers(k.Cluster, k.Facts)
	if len(retiring) == 0 {
		return append(stages, k.InSequence(balancers, Configure))
	}
	heirs, late := heirsOfTheVIP(k, balancers)
	return append(stages,
		k.InSequence(retiring, addVRRPPeers),
		k.InSequence(heirs, Configure),
		k.InSequence(retiring, retireReplacedBalancer),
		k.InSequence(late, Configure),
		k.InSequence(balancers, dropVRRPPeers),
	)
}

// heirsOfTheVIP keeps masters that have not joined out of the handover while the endpoint changes: the
// holder's own API server may be all that answers on the former port.
func heirsOfTheVIP(k *node.Kit, balancers []inventory.Host) (heirs, late []inventory.Host) {
	heirs, late = k.SplitByInService(balancers)
	if k.Cluster.Former() == nil || k.Cluster.Spec.LoadBalancer.Mode != inventory.BalancerMasters || len(heirs) == 0 {
		return balancers, nil
	}
	return heirs, late
}

// addVRRPPeers makes a retiring balancer advertise the VIP to its successors. Otherwise
// they would take the VIP while it still holds it.
func addVRRPPeers(k *node.Kit, ih inventory.Host) phase.Phase {
	h, held, changed := k.On(ih.Name), OneVIPHolder(k), false
	p := declared.Step("introduce", h, func(ctx context.Context) (declared.Set, error) {
		_, b, err := Settings(ctx, k, ih, node.RetiringBalancers(k.Cluster, k.Facts))
		if err != nil {
			return declared.Set{}, err
		}
		f, err := templates.KeepalivedFile(k.Cluster, ih, b)
		files := hostfiles.FromTemplates([]templates.File{f})
		return declared.Set{
			Name: "introduce", Files: files,
			Validate: func(ctx context.Context, _ []string) error { return validateKeepalived(ctx, h, files) },
			Load: func(ctx context.Context, _ []string) error {
				changed = true
				return systemctl(ctx, k.Session, ih, "reload-or-restart", "keepalived.service")
			},
		}, err
	}, func(ctx context.Context, is declared.State) ([]phase.Change, error) {
		explained, err := node.ExplainFiles(ctx, k, h, is.Files)
		return append(explained, phase.Change{Kind: phase.ChangeReload, Name: "keepalived"}), err
	})
	introduced, introduce := p.Done, p.Do
	p.Done = func(ctx context.Context) (bool, error) {
		if up, err := system.UnitActive(ctx, h, "keepalived"); err != nil || !up {
			return !up, err // it announces nothing
		}
		if missed, err := missedHandover(ctx, k, ih); missed || err != nil {
			return false, err
		}
		return introduced(ctx)
	}
	p.Do = func(ctx context.Context) error {
		switch missed, err := missedHandover(ctx, k, ih); {
		case err != nil:
			return err
		case missed:
			return systemctl(ctx, k.Session, ih, "disable", "--now", "keepalived.service")
		}
		return introduce(ctx)
	}
	p.Gate = []phase.Check{{Name: held.Name, Run: func(ctx context.Context) error {
		// It may be a standby that an interrupted run has stopped. If the holder has died since, only the heirs bring the VIP back.
		if up, err := system.UnitActive(ctx, h, "keepalived"); !up && !changed {
			return err
		}
		return held.Run(ctx)
	}}}
	return p
}

// missedHandover reports whether a retiring balancer lacks the VIP, which heirs hold that have forgotten it, as after
// a return to an older disk. Given the VIP, it would hold that beside them.
func missedHandover(ctx context.Context, k *node.Kit, ih inventory.Host) (bool, error) {
	heirs := slices.DeleteFunc(k.Cluster.Balancers(), func(heir inventory.Host) bool { return !k.Facts[heir.Name].Balances })
	if len(heirs) == 0 {
		return false, nil
	}
	files, err := session.Gather(ctx, k.Session, append(heirs, ih), func(ctx context.Context, _ inventory.Host, h host.Host) ([]byte, error) {
		return system.ReadOptional(ctx, h, templates.KeepalivedPath)
	})
	vip := k.Cluster.Spec.LoadBalancer.VIP
	forgot := func(heir inventory.Host) bool {
		return gatekeeper.NamesVIP(files[heir.Name], vip) && !slices.Contains(templates.KeepalivedPeers(files[heir.Name]), ih.IP().String())
	}
	if err != nil || gatekeeper.NamesVIP(files[ih.Name], vip) {
		return false, err
	}
	running, err := k.Where(ctx, heirs, func(ctx context.Context, heir inventory.Host, h host.Host) (bool, error) {
		if !forgot(heir) {
			return false, nil
		}
		return system.UnitActive(ctx, h, "keepalived")
	})
	return len(running) > 0, err
}

// retireReplacedBalancer stops the balancer on a host that others have replaced.
func retireReplacedBalancer(k *node.Kit, ih inventory.Host) phase.Phase {
	needs, checks := []phase.Check{OneVIPHolder(k)}, []phase.Check{OneVIPHolder(k)}
	// While the endpoint changes, the VIP may be with another retiring host, whose HAProxy has only the old port.
	retiring := node.RetiringBalancers(k.Cluster, k.Facts)
	if k.Established && (k.Cluster.Former() == nil || ih.Name == retiring[len(retiring)-1].Name) {
		for _, master := range k.Cluster.ControlPlanes() {
			if k.Facts[master.Name].Marker.Established {
				checks = append(checks, gate.EndpointReachableFrom(k.Session, master))
			}
		}
	}
	p := Retire(k.Session, ih, checks...)
	p.Needs = needs
	return p
}

// dropVRRPPeers removes the retired hosts from a balancer's VRRP peers.
func dropVRRPPeers(k *node.Kit, ih inventory.Host) phase.Phase {
	p := configureWithPeers(k, "forget", ih, nil)
	p.After = []string{"balancer"}
	p.Gate = append(p.Gate, OneVIPHolder(k))
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) {
		return phase.ToChange, []phase.Change{
			{
				Kind: phase.ChangeFile, Name: templates.KeepalivedPath,
				Text: "without the hosts that balance no more",
			}, {Kind: phase.ChangeReload, Name: "keepalived"},
		}, nil
	}
	return p
}
