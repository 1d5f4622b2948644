package balancer

import (
	"context"
	"errors"
	"io/fs"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// Update gives the running balancers of any mode the masters and the CA of k. balancers are
// those that share a VIP, in their order.
func Update(k *node.Kit, balancers []inventory.Host) phase.Stage {
	if k.Cluster.BalancesLocally() {
		return UpdateLocal(k)[0]
	}
	stage := k.InSequence(balancers, Configure)
	if former := updateFormer(k); former != nil {
		return phase.Together(stage, former[0])
	}
	return stage
}

// UpdateLocal gives the local balancers the masters and the CA of k, all at once. It skips nodes
// that have none yet. It also updates the balancers of a former endpoint. Without either, it returns
// no stage.
func UpdateLocal(k *node.Kit) []phase.Stage {
	former := updateFormer(k)
	if !k.Cluster.BalancesLocally() {
		return former
	}
	ca := &clusterCA{k: k}
	return []phase.Stage{phase.Together(append(former, phase.InParallel(k.Cluster.Nodes(), func(ih inventory.Host) phase.Phase {
		return ifConfigured(k.Session, ih, configureAny(k, ih, ca))
	}))...)}
}

// localStage sets up the balancer of every node. A reload cuts no connection, so they need no order.
func localStage(k *node.Kit) phase.Stage {
	ca := &clusterCA{k: k}
	configure := func(ih inventory.Host) phase.Phase { return configureAny(k, ih, ca) }
	if former := k.Cluster.Former(); former != nil && former.Spec.LoadBalancer.Mode == inventory.BalancerMasters { // they still share a VIP
		return phase.Together(phase.InSequence(NewcomersLast(former.Balancers(), k.Facts), configure), phase.InParallel(k.Cluster.Workers(), configure))
	}
	return phase.InParallel(k.Cluster.Nodes(), configure)
}

func configureLocal(k *node.Kit, ih inventory.Host, ca *clusterCA) phase.Phase {
	return install(k, "balancer", ih, func(ctx context.Context) ([]host.File, error) {
		d, err := k.Declared(ctx, ih)
		if err != nil {
			return nil, err
		}
		trusted, err := ca.read(ctx)
		if err != nil {
			return nil, err
		}
		return d.BalancerFiles(templates.Balancer{CAPEM: trusted})
	})
}

// ifConfigured limits p to a node that has a balancer of this cluster. Only apply compares the
// inventory's endpoint with the cluster's, so this refuses to move a balancer.
func ifConfigured(s *session.Session, ih inventory.Host, p phase.Phase) phase.Phase {
	done, configure := p.Done, p.Do
	p.Done = func(ctx context.Context) (bool, error) {
		config, err := s.On(ih.Name).ReadFile(ctx, templates.HAProxyConfigPath)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		switch ours, local := templates.HAProxyOf(s.Cluster, config); {
		case !ours:
			return true, nil
		case !local && s.Cluster.Former() == nil && ih.Role == inventory.RoleWorker: // it has missed a change, as status says
			return true, nil
		case !local && s.Cluster.Former() == nil:
			return false, &failure.ConflictError{
				What: "the HAProxy of " + ih.Name + " does not listen at " + s.Endpoint(),
				Why:  "the inventory has another endpoint or balancer mode than the cluster",
				Run:  "set spec.endpoint and spec.loadBalancer back; only ha-install migrate endpoint INVENTORY changes them",
			}
		}
		return done(ctx)
	}
	running := gate.UnitActive(s, ih, "haproxy")
	p.Gate, p.Do = nil, func(ctx context.Context) error { // a gate would also judge the skipped nodes
		if err := configure(ctx); err != nil {
			return err
		}
		return running.Run(ctx)
	}
	return p
}

// clusterCA is the CA that the health checks trust. A restore has not loaded the cluster's
// secrets, so it is then read from a master, once for all nodes.
type clusterCA struct {
	k   *node.Kit
	mu  sync.Mutex
	pem []byte
}

func (c *clusterCA) read(ctx context.Context) ([]byte, error) {
	if c.k.Secrets != nil {
		return c.k.Secrets.CA.CAPEM(), nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var seen []error
	for _, ih := range c.k.Cluster.ControlPlanes() {
		if c.pem != nil {
			break
		}
		var err error
		if c.pem, err = c.k.On(ih.Name).ReadFile(ctx, node.ClusterCAFile); err != nil {
			c.pem, seen = nil, append(seen, failure.OnHost(ih.Name, err))
		}
	}
	if c.pem == nil {
		return nil, phase.Join(seen...)
	}
	return c.pem, nil
}

// stopLocal stops a local balancer, and moves its files aside. Any keepalived is somebody else's.
func stopLocal(ctx context.Context, h host.Host) error {
	config, err := hostfiles.ReadHAProxy(ctx, h)
	if err != nil {
		return err
	}
	if config.Owner == hostfiles.Others {
		tellLeftAlone(ctx, h, config)
		return nil
	}
	if err := system.StopUnits(ctx, h, []string{"systemctl", "disable", "--now"}, config.Unit); err != nil {
		return err
	}
	if err := hostfiles.MoveAside(ctx, h, templates.HAProxyCAPath); err != nil {
		return err
	}
	return hostfiles.MoveAside(ctx, h, templates.HAProxyConfigPath)
}

// Hosts returns the hosts that run an HAProxy of ha-install, in any mode.
func Hosts(c *inventory.Cluster) []inventory.Host {
	if c.BalancesLocally() {
		return c.Nodes()
	}
	return c.Balancers()
}

// watched returns the hosts whose HAProxy must have a master up before and after a restart. Of
// local balancers, the masters' stand for all: no worker may hold a restart up.
func watched(c *inventory.Cluster) []inventory.Host {
	if c.BalancesLocally() {
		return c.ControlPlanes()
	}
	return c.Balancers()
}
