package provision

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/netpolicy"
	"github.com/ha-install/ha-install/provision/phase"
)

// Gate timeouts. A join gets longer than a restart: it starts all control plane components
// for the first time.
const (
	joinGate    = 8 * time.Minute
	restartGate = 5 * time.Minute
)

// apply is one run of `ha-install apply`.
type apply struct {
	*Site
	bundle  *bundle.Bundle // nil when the software is preinstalled
	secrets *secrets       // filled by the phase "secrets"
	facts   map[string]hostFacts
	onto    *rehousing // the restore to new hosts; nil for a plain apply
	made    sync.Map   // cache of kubeadm documents and network manifests
	beginning
	forecast
}

func newApply(s *Site) (*apply, error) {
	if err := s.RequireAll(); err != nil {
		return nil, err
	}
	a := &apply{Site: s}
	return a, a.openBundle()
}

func (a *apply) close() {
	if a.bundle != nil {
		_ = a.bundle.Close() // it was only read
	}
}

// Apply converges the hosts on the inventory. It installs and verifies a cluster, finishes
// an interrupted run, or changes nothing. Every host must be reachable.
func Apply(ctx context.Context, s *Site, run *phase.Runner) error {
	return ApplyPlan(ctx, s, nil, run)
}

// ApplyPlan is Apply for an approved plan. If the current plan differs, it returns a
// *MovedError before changing anything. A nil plan skips that check.
func ApplyPlan(ctx context.Context, s *Site, agreed *Plan, run *phase.Runner) error {
	a, err := newApply(s)
	if err != nil {
		return err
	}
	defer a.close()
	if err := a.schedulable(ctx); err != nil {
		return err
	}
	return s.operate(ctx, "apply", run, func(ctx context.Context) error {
		if err := a.finishSteps(ctx, run); err != nil {
			return err
		}
		if err := a.findFirst(ctx); err != nil {
			return err
		}
		if agreed != nil {
			now, err := makePlan(ctx, s, phase.Planner{SkipGates: true})
			if err != nil {
				return err
			}
			if err := agreed.Moved(now); err != nil {
				return err
			}
		}
		return run.Run(ctx, a.stages())
	})
}

func (a *apply) stages() []phase.Stage {
	c := a.Cluster
	all, masters, workers := c.Spec.Hosts, c.ControlPlanes(), c.Workers()
	running, bare := a.divide(c.Nodes())
	isNew := !a.established && a.onto == nil
	stages := []phase.Stage{phase.One(a.preflight())}
	if a.established {
		stages = append(stages, phase.One(a.agree()))
	}
	stages = append(stages,
		phase.AtOnce(all, a.claim))
	stages = append(stages, a.onto.begun()...)
	stages = append(stages,
		phase.Together(phase.AtOnce(all, a.software), phase.One(a.makeSecrets())),
		phase.AtOnce(bare, func(ih inventory.Host) phase.Phase { return a.configure(ih) }),
		phase.InTurn(running, a.reconfigure),
		phase.AtOnce(c.Nodes(), a.images),
		phase.AtOnce(masters, a.pushSecrets),
		phase.AtOnce(masters, a.enrol),
		phase.AtOnce(append(workers, notNodes(all)...), a.enrol),
	)
	stages = append(stages, a.balancing()...)
	if !a.established {
		stages = append(stages, a.onto.seeded()...)
		stages = append(stages,
			phase.Together(phase.One(a.onto.initialise(a.initialise())), phase.AtOnce(a.joiners(), a.prepare)))
		if isNew {
			stages = append(stages, phase.One(a.networkPolicy(isNew)))
		}
		stages = append(stages, phase.One(a.establish(a.first)))
		if a.external() {
			stages = append(stages, phase.One(a.checkBalancer()))
		}
	} else {
		stages = append(stages, phase.AtOnce(a.joiners(), a.prepare))
	}
	stages = append(stages, a.onto.settled()...)
	stages = append(stages,
		phase.One(a.network()), // early: pods without a network back off for 10 s or more
		phase.InTurn(a.joiners(), a.join),
		phase.AtOnce(masters, a.establish))
	if a.established { // an interrupted run may have left a master drained
		stages = append(stages, phase.One(a.readmitAll()))
	}
	if len(masters) >= hardenFrom {
		stages = append(stages, phase.One(a.rememberExisting()), a.hardenInTurn(masters))
	}
	stages = append(stages,
		phase.AtOnce(workers, a.joinWorker),
		phase.AtOnce(c.Nodes(), a.labels),
		phase.One(a.sweepTokens()),
		phase.One(a.verifyWhole()),
		phase.One(a.dns()), // after verify: every node has its pod network
	)
	if !isNew {
		stages = append(stages, phase.One(a.networkPolicy(isNew)))
	}
	stages = append(stages, phase.One(a.dataPath()))
	// Broken pods fail the run, but do not keep backups from being scheduled.
	return slices.Concat(stages, a.scheduling(), []phase.Stage{phase.One(a.verifyPods())}, a.onto.ended())
}

func notNodes(hosts []inventory.Host) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(h inventory.Host) bool { return h.Role != inventory.RoleLoadBalancer })
}

// newcomersLast sorts existing balancers before new ones. Until the VIP holder lists a new
// balancer as a peer, that balancer gets no VRRP advertisements and would take the VIP
// too.
func newcomersLast(balancers []inventory.Host, facts map[string]hostFacts) []inventory.Host {
	ordered := slices.Clone(balancers)
	slices.SortStableFunc(ordered, func(a, b inventory.Host) int {
		switch x, y := facts[a.Name].balances, facts[b.Name].balances; {
		case x == y:
			return 0
		case x:
			return -1
		}
		return 1
	})
	return ordered
}

// divide separates nodes in service, which must be changed one at a time, from new ones.
func (a *apply) divide(nodes []inventory.Host) (running, bare []inventory.Host) {
	for _, h := range nodes {
		f := a.facts[h.Name]
		// A master that was only prepared has its kubeconfigs and no kubelet yet.
		if f.marker.Established || h.Role == inventory.RoleWorker && f.node {
			running = append(running, h)
		} else {
			bare = append(bare, h)
		}
	}
	return running, bare
}

func (a *apply) openBundle() (err error) {
	a.bundle, err = OpenBundle(a.Site)
	return err
}

// OpenBundle opens the inventory's bundle and checks its Kubernetes version. It returns
// nil, nil when the software is preinstalled.
func OpenBundle(s *Site) (*bundle.Bundle, error) {
	spec := s.Cluster.Spec
	if spec.Software.Source != inventory.SourceBundle {
		return nil, nil
	}
	b, err := bundle.Open(s.path(spec.Software.Bundle))
	if err != nil {
		return nil, err
	}
	if v := b.Manifest().KubernetesVersion; v != spec.Kubernetes.Version {
		b.Close()
		return nil, fmt.Errorf("the bundle %s holds Kubernetes %s, but the inventory wants %s", spec.Software.Bundle, v, spec.Kubernetes.Version)
	}
	if cni := spec.Network.CNI; cni.NetworkPolicy == inventory.NetworkPolicyEnforce && netpolicy.Image(cni, b) == "" {
		b.Close()
		return nil, inventory.Join(s.Cluster.Issue("spec.network.cni.networkPolicy", "the bundle has no kube-router image to enforce policies", "build the bundle again: make bundle"))
	}
	return b, nil
}

// joiners returns the masters that get a join phase: all except the one that runs kubeadm
// init, or all once the cluster is established.
func (a *apply) joiners() []inventory.Host {
	var joiners []inventory.Host
	for _, h := range a.Cluster.ControlPlanes() {
		if a.established || h.Name != a.first.Name {
			joiners = append(joiners, h)
		}
	}
	return joiners
}
