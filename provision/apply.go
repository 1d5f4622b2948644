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

// apply holds what hosts are made from: the software, the secrets, and what a survey
// found. Steps that install or change a host take it; those that only talk to the
// cluster take the session.
type apply struct {
	*Site
	bundle  *bundle.Bundle // nil when the software is preinstalled, or not needed
	secrets *secrets       // filled by the phase "secrets"
	// backupSecrets is set while a backup is restored to new hosts, which must get its keys.
	backupSecrets *secrets
	facts         map[string]hostFacts // by host
	made          sync.Map             // cache of kubeadm documents and network manifests
	beginning
	forecast
}

// AtOnce is a stage that runs a step on all of hosts in parallel.
func (a *apply) AtOnce(hosts []inventory.Host, step func(*apply, inventory.Host) phase.Phase) phase.Stage {
	return phase.AtOnce(hosts, func(ih inventory.Host) phase.Phase { return step(a, ih) })
}

// InTurn is a stage that runs a step on one host at a time.
func (a *apply) InTurn(hosts []inventory.Host, step func(*apply, inventory.Host) phase.Phase) phase.Stage {
	return phase.InTurn(hosts, func(ih inventory.Host) phase.Phase { return step(a, ih) })
}

// planInputs returns what a saved plan depends on besides the inventory. The names are
// part of the plan's format.
func (a *apply) planInputs() (values map[string]any, err error) {
	values = map[string]any{}
	if a.bundle != nil {
		values["the bundle"] = a.bundle.Manifest()
	}
	if a.Cluster.Spec.Network.CNI.Plugin == inventory.CNIManifests {
		if values["the manifests of the pod network"], err = a.networkManifests(); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// newApply returns a kit with the inventory's bundle. Every host must be reachable.
func newApply(s *Site) (*apply, error) {
	if err := s.RequireAll(); err != nil {
		return nil, err
	}
	b, err := OpenBundle(s)
	if b != nil {
		s.Defer(func() { _ = b.Close() }) // it was only read
	}
	return &apply{Site: s, bundle: b}, err
}

// ApplyWorkflow converges the hosts on the inventory. It installs and verifies a cluster,
// finishes an interrupted run, or changes nothing. Every host must be reachable.
func ApplyWorkflow() Workflow {
	return Workflow{Verb: "apply", Open: func(ctx context.Context, s *Site) (Job, error) {
		k, err := newApply(s)
		if err != nil {
			return Job{}, err
		}
		return Job{
			Begin:  k.findFirst,
			Stages: func() []phase.Stage { return k.stages(Hooks{}) },
			Inputs: k.planInputs,
		}, s.schedulable(ctx)
	}}
}

// Hooks are the steps that a restore to new hosts adds to an install.
type Hooks struct {
	AfterMarking, BeforeInit, BeforeJoin, Last []phase.Stage
	// WrapInit, if set, adapts the phase that runs kubeadm init.
	WrapInit func(phase.Phase) phase.Phase
}

// stages lists the steps from whatever the survey found to a verified cluster.
func (a *apply) stages(hooks Hooks) []phase.Stage {
	return slices.Concat(
		a.checkAndMark(),
		hooks.AfterMarking,
		a.prepareHosts(),
		a.balancing(),
		a.firstMaster(hooks),
		hooks.BeforeJoin,
		a.otherMasters(),
		a.workersAndPods(),
		a.scheduling(), // before the last check: broken pods must not prevent backups
		[]phase.Stage{phase.One(a.verifyPods())},
		hooks.Last,
	)
}

func (a *apply) checkAndMark() []phase.Stage {
	stages := []phase.Stage{phase.One(a.preflight())}
	if a.established {
		stages = append(stages, phase.One(a.agree()))
	}
	return append(stages, phase.AtOnce(a.Cluster.Spec.Hosts, a.claim))
}

func (a *apply) prepareHosts() []phase.Stage {
	c := a.Cluster
	running, bare := a.divide(c.Nodes())
	return []phase.Stage{
		phase.Together(phase.AtOnce(c.Spec.Hosts, a.software), phase.One(a.makeSecrets())),
		phase.AtOnce(bare, func(ih inventory.Host) phase.Phase { return a.configure(ih) }),
		phase.InTurn(running, a.reconfigure),
		phase.AtOnce(c.Nodes(), a.images),
		phase.AtOnce(c.ControlPlanes(), a.pushSecrets),
		phase.AtOnce(c.ControlPlanes(), a.enrol),
		phase.AtOnce(append(c.Workers(), notNodes(c.Spec.Hosts)...), a.enrol),
	}
}

// firstMaster creates the cluster if there is none. The other masters get their
// certificates meanwhile.
func (a *apply) firstMaster(hooks Hooks) []phase.Stage {
	prepareOthers := phase.AtOnce(a.joiners(), a.prepare)
	if a.established {
		return []phase.Stage{prepareOthers}
	}
	first := a.initialise()
	if hooks.WrapInit != nil {
		first = hooks.WrapInit(first)
	}
	stages := append(slices.Clone(hooks.BeforeInit), phase.Together(phase.One(first), prepareOthers))
	if a.newCluster() {
		stages = append(stages, phase.One(a.networkPolicy(true)))
	}
	stages = append(stages, phase.One(a.establish(a.first)))
	if a.external() {
		stages = append(stages, phase.One(a.checkBalancer()))
	}
	return stages
}

func (a *apply) otherMasters() []phase.Stage {
	masters := a.Cluster.ControlPlanes()
	stages := []phase.Stage{
		phase.One(a.network()), // early: pods without a network back off for 10 s or more
		phase.InTurn(a.joiners(), a.join),
		phase.AtOnce(masters, a.establish),
	}
	if a.established { // an interrupted run may have left a master drained
		stages = append(stages, phase.One(a.readmitAll()))
	}
	if len(masters) >= hardenFrom {
		stages = append(stages, phase.One(a.rememberExisting()), a.hardenInTurn(masters))
	}
	return stages
}

func (a *apply) workersAndPods() []phase.Stage {
	stages := []phase.Stage{
		phase.AtOnce(a.Cluster.Workers(), a.joinWorker),
		phase.AtOnce(a.Cluster.Nodes(), a.labels),
		phase.One(a.sweepTokens()),
		phase.One(a.verifyWhole()),
		phase.One(a.dns()), // after verify: every node has its pod network
	}
	if !a.newCluster() {
		stages = append(stages, phase.One(a.networkPolicy(false)))
	}
	return append(stages, phase.One(a.dataPath()))
}

// newCluster reports whether the run creates an empty cluster.
func (a *apply) newCluster() bool { return !a.established && a.backupSecrets == nil }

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
