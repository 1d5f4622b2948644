package recovery

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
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
	return r.balancers()
}

// balancers includes those that are handing the VIP to others.
func (r backends) balancers() []inventory.Host {
	return slices.DeleteFunc(slices.Clone(r.Cluster.Spec.Hosts), func(ih inventory.Host) bool { return !r.Cluster.Balances(ih) && !r.retires(ih) })
}

func (r backends) retires(ih inventory.Host) bool {
	former := r.whole.Former()
	return former != nil && r.whole.Spec.LoadBalancer.VIP != "" && former.Balances(ih) && !r.whole.Balances(ih)
}

// running returns those of the hosts that answer and run a daemon.
func (r backends) running(ctx context.Context, unit string, hosts ...inventory.Host) ([]string, error) {
	return r.Where(ctx, r.Connected(hosts), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
		return system.UnitActive(ctx, h, unit)
	})
}

func (r backends) readFacts(ctx context.Context) (map[string]node.HostFacts, error) {
	return session.Gather(ctx, r.Session, r.Connected(r.balancers()), func(ctx context.Context, _ inventory.Host, h host.Host) (node.HostFacts, error) {
		return node.ReadHostFacts(ctx, h)
	})
}

// advertiseFormerVIP returns the running balancers that an interrupted change of the VIP has not reached. They
// would ignore one with the inventory's VIP, and both would hold the addresses.
func (r backends) advertiseFormerVIP(ctx context.Context) ([]string, error) {
	if r.whole.Former() == nil {
		return nil, nil
	}
	facts, err := r.readFacts(ctx)
	if err != nil {
		return nil, err
	}
	return r.running(ctx, "keepalived", node.WithStaleRouterID(r.whole, facts, r.balancers())...)
}

// duringHandover returns only HAProxy's files, and none for a balancer that has retired. Which keepalived
// may run, and with which peers, is for the interrupted change of the endpoint to decide.
func (r backends) duringHandover(ctx context.Context, ih inventory.Host, b templates.Balancer) ([]host.File, error) {
	c := r.Cluster
	if r.retires(ih) {
		if runs, err := r.running(ctx, "haproxy", ih); len(runs) == 0 {
			return nil, err
		}
		c = c.Former()
	}
	files, err := templates.BalancerFiles(c, ih, b)
	return hostfiles.FromTemplates(slices.DeleteFunc(files, func(f templates.File) bool { return strings.Contains(f.Path, "keepalived") })), err
}

// dropLostBackends makes a balancer send clients only to the masters being restored. Unreachable
// balancers remain VRRP peers, because one that comes back still has the old backends.
// It then sees a VIP holder of higher priority, until all balancers have the same
// configuration again.
func (r backends) dropLostBackends(ih inventory.Host) phase.Phase {
	runs, absent := gate.UnitActive(r.Session, ih, "haproxy"), false
	return phase.Phase{
		Name: "leave-out", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, files, err := r.reducedFiles(ctx, ih)
			if absent = len(files) == 0; absent {
				return err == nil, err
			}
			pending, err := hostfiles.Pending(ctx, h, "balancer", files)
			return len(pending) == 0, err
		},
		Do: func(ctx context.Context) error {
			h, files, err := r.reducedFiles(ctx, ih)
			if err != nil {
				return err
			}
			// On a balancer that was reset, preflight would later take the VIP for a stranger's.
			if _, err := state.ReadMarker(ctx, h); errors.Is(err, fs.ErrNotExist) {
				if err := node.MarkOwned(r.Kit, ih).Do(ctx); err != nil {
					return err
				}
			}
			return balancer.InstallFiles(ctx, h, files)
		},
		Gate: []phase.Check{{Name: runs.Name, Run: func(ctx context.Context) error {
			if absent {
				return nil
			}
			return runs.Run(ctx)
		}}},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeReload, Name: "haproxy", Text: "sends nobody to the masters that are left out"}),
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
	retiring, err := r.running(ctx, "keepalived", slices.DeleteFunc(r.balancers(), r.Cluster.Balances)...)
	if err != nil {
		return nil, nil, err
	}
	stale, err := r.advertiseFormerVIP(ctx)
	if err != nil {
		return nil, nil, err
	}
	if len(retiring)+len(stale) > 0 || r.retires(ih) {
		files, err := r.duringHandover(ctx, ih, b)
		return h, files, err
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
