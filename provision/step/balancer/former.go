package balancer

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// formerHosts returns the hosts whose balancer is that of the former endpoint.
func formerHosts(c *inventory.Cluster) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(ih inventory.Host) bool { return c.BalancingOn(ih) == c })
}

// formerVIPHosts returns the hosts that share the VIP of the former endpoint, if the new one has none.
func formerVIPHosts(c *inventory.Cluster) []inventory.Host {
	return slices.DeleteFunc(formerHosts(c), func(ih inventory.Host) bool { return !c.Former().Balances(ih) })
}

// formerViews asks the balancers of a former VIP. They are on their way out, so one that does not
// answer holds nothing up.
func formerViews(ctx context.Context, s *session.Session) map[string]haproxy.View {
	views, _ := session.Gather(ctx, s, s.Connected(formerVIPHosts(s.Cluster)), func(ctx context.Context, _ inventory.Host, h host.Host) (haproxy.View, error) {
		return APIServerBackend.ReadState(ctx, h)
	})
	return views
}

// updateFormer keeps the masters and the CA of the former endpoint's balancers right. It sets up no
// new one, and returns no stage if there are none. Nodes with a local balancer have their own step.
func updateFormer(k *node.Kit) []phase.Stage {
	ca := &clusterCA{k: k}
	hosts := slices.DeleteFunc(formerHosts(k.Cluster), k.Cluster.HasLocalBalancer)
	if len(hosts) == 0 {
		return nil
	}
	return []phase.Stage{phase.InParallel(hosts, func(ih inventory.Host) phase.Phase {
		return ifConfigured(k.Session, ih, configureAny(k, ih, ca))
	})}
}

// configureAny is configureLocal, unless the host holds the VIP of a former endpoint.
func configureAny(k *node.Kit, ih inventory.Host, ca *clusterCA) phase.Phase {
	if k.Cluster.BalancingOn(ih).BalancesLocally() {
		return configureLocal(k, ih, ca)
	}
	return configureWithPeers(k, "balancer", ih, nil)
}

// RetireFormer stops the daemons that serve only the former endpoint of both. Those that also serve
// the new one lose the old with Stages.
func RetireFormer(s *session.Session, both *inventory.Cluster) phase.Stage {
	return phase.InParallel(formerHosts(both), func(ih inventory.Host) phase.Phase {
		switch {
		case both.HasLocalBalancer(ih):
			return retireWhile(s, ih, templates.KeepalivedPath, stopKeepalived, "its keepalived gives the old VIP up and is disabled; its file is moved aside")
		case both.Former().BalancesLocally():
			return retireWhile(s, ih, templates.HAProxyConfigPath, stopLocal, "its local balancer: HAProxy is disabled, and its files are moved aside")
		}
		return Retire(s, ih)
	})
}

// retireWhile calls stop if the host has a file of ours, which stop must remove last.
func retireWhile(s *session.Session, ih inventory.Host, file string, stop func(context.Context, host.Host) error, text string) phase.Phase {
	h := s.On(ih.Name)
	return phase.Phase{
		Name: "retire", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			content, err := system.ReadOptional(ctx, h, file)
			return !hostfiles.HasHeader(content), err
		},
		Do: func(ctx context.Context) error {
			return stop(ctx, h)
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeClean, Name: ih.Name, Text: text}),
	}
}

func stopKeepalived(ctx context.Context, h host.Host) error {
	if err := system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, "keepalived.service"); err != nil {
		return err
	}
	return hostfiles.MoveAside(ctx, h, templates.KeepalivedPath)
}
