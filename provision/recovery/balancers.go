package recovery

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates"
)

// backends limits the balancers to the masters of its session.
type backends struct {
	*node.Kit
	whole *inventory.Cluster // with the masters that are left out
}

// balancersToUpdate returns the balancers to reconfigure when masters are left out for good.
// Such a master must get no clients if it comes back with its old data.
func (r backends) balancersToUpdate() []inventory.Host {
	if len(r.whole.ControlPlanes()) == len(r.Cluster.ControlPlanes()) {
		return nil
	}
	return r.Cluster.Balancers()
}

// dropLostBackends makes a balancer send clients only to the masters being restored. Unreachable
// balancers remain VRRP peers, because one that comes back still has the old backends.
// It then sees a VIP holder of higher priority, until all balancers have the same
// configuration again.
func (r backends) dropLostBackends(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "leave-out", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, files, err := r.reducedFiles(ctx, ih)
			if err != nil {
				return false, err
			}
			pending, err := hostfiles.Pending(ctx, h, "balancer", files)
			return len(pending) == 0, err
		},
		Do: func(ctx context.Context) error {
			h, files, err := r.reducedFiles(ctx, ih)
			if err != nil {
				return err
			}
			return balancer.InstallFiles(ctx, h, files)
		},
		Gate: []phase.Check{gate.UnitActive(r.Session, ih, "haproxy")},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: phase.ChangeReload, Name: "haproxy", Text: "sends nobody to the masters that are left out"}}, nil
		},
	}
}

// reducedFiles returns a balancer's files with only the restored masters as backends.
func (r backends) reducedFiles(ctx context.Context, ih inventory.Host) (host.Host, []host.File, error) {
	if err := r.readOwnSecrets(ctx); err != nil {
		return nil, nil, err
	}
	h, b, err := balancer.Settings(ctx, r.Kit, ih, nil)
	if err != nil {
		return nil, nil, err
	}
	b.Ahead = len(r.Cluster.Balancers()) < len(r.whole.Balancers())
	all, err := templates.BalancerFiles(r.whole, ih, b)
	if err != nil {
		return nil, nil, err
	}
	some, err := templates.BalancerFiles(r.Cluster, ih, b)
	if err != nil {
		return nil, nil, err
	}
	isHAProxy := func(f templates.File) bool { return f.Path == templates.HAProxyConfigPath }
	all[slices.IndexFunc(all, isHAProxy)] = some[slices.IndexFunc(some, isHAProxy)]
	return h, hostfiles.FromTemplates(all), nil
}

// readOwnSecrets loads the cluster's secrets from the first master being restored.
func (r backends) readOwnSecrets(ctx context.Context) error {
	if r.Secrets != nil {
		return nil
	}
	var err error
	r.Secrets, err = node.ReadSecrets(ctx, r.On(r.Cluster.ControlPlanes()[0].Name), r.Cluster.Metadata.Name, templates.CarriedBy(r.Cluster))
	return err
}
