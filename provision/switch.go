package provision

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates"
)

// balancing sets up the balancers. If they replace other hosts, the VIP is handed over.
// The old holder learns of the new hosts, they start as its VRRP peers, and only then
// does it release the VIP, announcing that at once.
func (a *apply) balancing() []phase.Stage {
	stages, balancers := a.renumbering(newcomersLast(a.Cluster.Balancers(), a.facts))
	left := leaving(a.Cluster, a.facts)
	if len(left) == 0 {
		return append(stages, phase.InTurn(balancers, a.balance))
	}
	return append(stages,
		phase.InTurn(left, a.introduce),
		phase.InTurn(balancers, a.balance),
		phase.InTurn(left, a.retire),
		phase.InTurn(balancers, a.forget),
	)
}

// introduce makes a retiring balancer advertise the VIP to its successors. Otherwise
// they would take the VIP while it still holds it.
func (a *apply) introduce(ih inventory.Host) phase.Phase {
	wanted := func(ctx context.Context) (host.Host, []host.File, error) {
		h, b, err := a.balancer(ctx, ih, leaving(a.Cluster, a.facts))
		if err != nil {
			return nil, nil, err
		}
		f, err := templates.KeepalivedFile(a.Cluster, ih, b)
		return h, hostFiles([]templates.File{f}), err
	}
	return phase.Phase{
		Name: "introduce", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, files, err := wanted(ctx)
			if err != nil {
				return false, err
			}
			if up, err := active(ctx, h, "keepalived"); err != nil || !up {
				return !up, err // it announces nothing
			}
			owed, err := changes(ctx, h, "introduce", files)
			return len(owed) == 0, err
		},
		Do: func(ctx context.Context) error {
			h, files, err := wanted(ctx)
			if err != nil {
				return err
			}
			if _, err := owe(ctx, h, "introduce", files); err != nil {
				return err
			}
			if err := testKeepalived(ctx, h, files); err != nil {
				return err
			}
			if err := putFiles(ctx, h, files); err != nil {
				return err
			}
			return settle(ctx, h, "introduce", []string{"systemctl", "reload-or-restart", "keepalived.service"})
		},
		Gate: []phase.Check{a.oneHolder()},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			h, files, err := wanted(ctx)
			if err != nil {
				return nil, err
			}
			explained, err := a.explainFiles(ctx, h, files)
			return append(explained, phase.Change{Kind: changeReload, Name: "keepalived"}), err
		},
	}
}

// retire stops the balancer on a host that others have replaced.
func (a *apply) retire(ih inventory.Host) phase.Phase {
	needs, gate := []phase.Check{a.oneHolder()}, []phase.Check{a.oneHolder()}
	if a.established {
		for _, master := range a.Cluster.ControlPlanes() {
			if a.facts[master.Name].marker.Established {
				gate = append(gate, a.endpointFrom(master))
			}
		}
	}
	p := retireBalancer(a.Site, ih, gate...)
	p.Needs = needs
	return p
}

// retireBalancer stops the balancer on a host. The VIP moves to another balancer.
func retireBalancer(s *Site, ih inventory.Host, after ...phase.Check) phase.Phase {
	return phase.Phase{
		Name: "retire", Host: ih.Name, Gate: after,
		Done: func(ctx context.Context) (bool, error) {
			h, err := s.host(ih.Name)
			if err != nil {
				return false, err
			}
			seen, err := h.Stat(ctx, templates.KeepalivedPath)
			return len(seen) == 0, err
		},
		Do: func(ctx context.Context) error {
			h, err := s.host(ih.Name)
			if err != nil {
				return err
			}
			return endBalancer(ctx, h)
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeClean, Name: ih.Name, Text: "its balancer: keepalived gives the VIP up and is disabled, as HAProxy is; their files are moved aside"}}, nil
		},
	}
}

// forget removes the retired hosts from a balancer's VRRP peers.
func (a *apply) forget(ih inventory.Host) phase.Phase {
	p := a.balanceWith("forget", ih, nil)
	p.After = []string{"balancer"}
	p.Gate = append(p.Gate, a.oneHolder())
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) {
		return phase.ToChange, []phase.Change{
			{Kind: changeFile, Name: templates.KeepalivedPath, Text: "without the hosts that balance no more"}, {Kind: changeReload, Name: "keepalived"},
		}, nil
	}
	return p
}

// endBalancer stops keepalived first, so it releases the VIP while HAProxy still serves.
// keepalived's configuration is removed last, because it tells a later run that work
// remains. A daemon whose configuration ha-install did not write is left alone.
func endBalancer(ctx context.Context, h host.Host) error {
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
			phase.Tell(ctx, h.Name()+": left "+c.Unit+" alone: "+c.Path+" was not written by ha-install")
			files = slices.DeleteFunc(files, func(p string) bool { return p == c.Path })
		} else if err := endUnits(ctx, h, []string{"systemctl", "disable", "--now"}, c.Unit); err != nil {
			return err
		}
	}
	for _, p := range files {
		if err := keep(ctx, h, p); err != nil {
			return err
		}
	}
	return nil
}

// manyHold describes the problem when several hosts hold the VIP.
func manyHold(holders []string) string {
	return strings.Join(holders, " and ") + " hold the VIP at once, because their keepalived instances cannot reach each other: let IP protocol 112 (VRRP) pass between them"
}

// oneHolder checks that exactly one host holds the VIP.
func (a *apply) oneHolder() phase.Check {
	vip := a.Cluster.Spec.LoadBalancer.VIP
	return phase.Check{Name: "one host to hold " + vip, Run: func(ctx context.Context) error {
		hosts := a.connected(append(a.Cluster.Balancers(), leaving(a.Cluster, a.facts)...))
		held := make([]bool, len(hosts))
		err := a.onAll(ctx, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) (err error) {
			held[slices.IndexFunc(hosts, func(o inventory.Host) bool { return o.Name == ih.Name })], err = holds(ctx, h, vip)
			return err
		})
		if err != nil {
			return err
		}
		var holders []string
		for i, h := range hosts {
			if held[i] {
				holders = append(holders, h.Name)
			}
		}
		switch len(holders) {
		case 0:
			return errors.New("no host holds it")
		case 1:
			return nil
		}
		return errors.New(manyHold(holders))
	}}
}
