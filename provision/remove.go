package provision

import (
	"context"
	"errors"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
)

// RemoveOptions selects the host to remove and the acceptable disruption.
type RemoveOptions struct {
	Host string // must still be in the inventory
	// DrainTimeout bounds pod eviction; 0 means DefaultDrainTimeout.
	DrainTimeout time.Duration
	// DeleteUnmanaged allows deleting pods that no controller will recreate.
	DeleteUnmanaged bool
	// Force accepts a cluster that tolerates no master failure afterwards.
	Force bool
	// Backup says where to save the snapshot taken first. Removing a worker takes none.
	Backup BackupOptions
}

// removal is one run of `ha-install remove`. It works with two views of the
// cluster, on the same connections and under the same lock: one with the host
// and one without.
type removal struct {
	*apply
	RemoveOptions
	going  inventory.Host
	kept   *apply      // the remaining hosts
	member etcd.Member // the host's; ID 0 when it has none
	node   bool        // its Node is in the API
	ours   bool        // it has this cluster's ownership marker, so we may clean it
	done   func()
}

// Remove removes a live host from a running cluster. It drains the host, drops it from the
// balancers, removes its etcd member by ID before stopping it, and cleans it. A later
// apply rejoins the host if the inventory still lists it. Remove needs every host, is
// idempotent and resumes an interrupted run. agreed is the approved plan; nil accepts any.
func Remove(ctx context.Context, s *Site, o RemoveOptions, agreed *Plan, run *phase.Runner) error {
	if err := s.requireLiving(nil, nil); err != nil {
		return err
	}
	return s.operate(ctx, "remove", run, func(ctx context.Context) error {
		if err := s.finishSteps(ctx, run); err != nil {
			return err
		}
		r, err := newRemoval(ctx, s, o)
		if err != nil {
			return err
		}
		defer r.done()
		if agreed != nil {
			now, err := planRemove(ctx, s, o, phase.Planner{SkipGates: true})
			if err != nil {
				return err
			}
			if err := agreed.Moved(now); err != nil {
				return err
			}
		}
		return run.Run(ctx, r.stages())
	})
}

// PlanRemove returns what Remove would do; see MakePlan.
func PlanRemove(ctx context.Context, s *Site, o RemoveOptions, tell func(string)) (Plan, error) {
	return planRemove(ctx, s, o, phase.Planner{Tell: tell})
}

func planRemove(ctx context.Context, s *Site, o RemoveOptions, planner phase.Planner) (Plan, error) {
	if err := s.requireLiving(nil, nil); err != nil {
		return Plan{}, err
	}
	view, done := s.view()
	defer done()
	r, err := newRemoval(ctx, view, o)
	if err != nil {
		return Plan{}, err
	}
	defer r.done()
	return r.plan(ctx, planner, r.stages())
}

// newRemoval probes the host's state in the cluster. The caller calls done on the result.
func newRemoval(ctx context.Context, s *Site, o RemoveOptions) (*removal, error) {
	if o.DrainTimeout == 0 {
		o.DrainTimeout = DefaultDrainTimeout
	}
	r := &removal{apply: &apply{Site: s}, RemoveOptions: o}
	var err error
	if r.going, err = removable(s.Cluster, o.Host); err != nil {
		return nil, err
	}
	if r.facts, err = r.survey(ctx); err != nil {
		return nil, err
	}
	if r.beginning, err = decideBeginning(s.Cluster, r.facts); err != nil {
		return nil, err
	}
	if !r.established {
		return nil, &ConflictError{What: "no master of the inventory is part of a running cluster", Why: "there is no cluster to remove " + o.Host + " from",
			Run: "ha-install reset INVENTORY, if you want to clean the hosts"}
	}
	r.ours = r.facts[o.Host].marker.Cluster == s.Cluster.Metadata.Name
	// Inventory hosts that are not currently in the cluster do not count as remaining.
	without, done := s.without(func(h inventory.Host) bool {
		return h.Name == o.Host || r.facts[h.Name].marker.Cluster != s.Cluster.Metadata.Name
	})
	r.kept, r.done = &apply{Site: without, facts: r.facts, beginning: r.beginning}, done
	if err := r.seeMembership(ctx); err != nil {
		done()
		return nil, err
	}
	return r, nil
}

// Removable checks from the inventory alone that a host can be removed.
func Removable(c *inventory.Cluster, name string) error {
	_, err := removable(c, name)
	return err
}

// removable returns the named host if the cluster can run without it.
func removable(c *inventory.Cluster, name string) (inventory.Host, error) {
	ih, ok := c.HostByName(name)
	switch {
	case !ok:
		return ih, &ConflictError{What: "the inventory has no host " + name + c.SuggestHost(name), Why: "a host must stay in the inventory until it is removed from the cluster",
			Run: "if you deleted its entry, put it back, then the same command again"}
	case ih.Role == inventory.RoleLoadBalancer:
		return ih, &ConflictError{What: name + " is a balancer", Why: "it has no etcd member and no Node",
			Run: "once the other balancers hold the endpoint, remove it from the inventory and power it off; then ha-install apply INVENTORY"}
	case ih.Role == inventory.RoleControlPlane && len(c.ControlPlanes()) == 1:
		return ih, &ConflictError{What: name + " is the last master", Why: "without it there is no cluster",
			Run: "add other masters first. Only to take the whole cluster down: ha-install reset INVENTORY"}
	}
	return ih, nil
}

// seeMembership looks up the host's etcd member and Node.
func (r *removal) seeMembership(ctx context.Context) error {
	if r.going.Role == inventory.RoleControlPlane {
		v, err := r.members.Gate(ctx, etcd.Want{What: "probe " + r.Host, Learners: etcd.AnyLearners}, etcd.PreGateBudget)
		if err != nil {
			return err
		}
		if m, ok := v.Find(0, peerURL(r.going)); ok {
			r.member = m
		}
	}
	client, err := r.kept.anyAPI(ctx)
	if err != nil {
		return err
	}
	_, err = client.CoreV1().Nodes().Get(ctx, r.Host, metav1.GetOptions{})
	r.node = err == nil
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// without returns a session without the hosts that match out, sharing connections and
// lock. It recognises the etcd members of lost hosts but never contacts them. The returned
// function closes only what is not shared.
func (s *Site) without(out func(inventory.Host) bool, lost ...inventory.Host) (*Site, func()) {
	c := *s.Cluster
	c.Spec.Hosts = slices.DeleteFunc(slices.Clone(c.Spec.Hosts), out)
	w := newSite(&c, s.BaseDir)
	s.mu.Lock()
	for _, ih := range c.Spec.Hosts {
		if h := s.hosts[ih.Name]; h != nil {
			w.hosts[ih.Name] = h
		}
		if err := s.down[ih.Name]; err != nil {
			w.down[ih.Name] = err
		}
	}
	s.mu.Unlock()
	w.Operation, w.Operator, w.lock, w.readOnly = s.Operation, s.Operator, s.lock, s.readOnly
	everyone := c
	everyone.Spec.Hosts = slices.Concat(c.Spec.Hosts, lost)
	for _, ih := range lost {
		w.down[ih.Name] = errLost
	}
	w.members = w.membersOf(&everyone)
	if s.readOnly {
		w.members.ReadOnly()
	}
	return w, func() { _ = w.members.Close() } // always says "context canceled"
}

// errLost is the connection error of a host declared lost.
var errLost = errors.New("not contacted: declared lost")

func (r *removal) stages() []phase.Stage {
	if r.going.Role == inventory.RoleWorker {
		return []phase.Stage{
			phase.One(r.ready()),
			phase.One(r.drain()),
			phase.One(r.clean()),
			phase.One(r.deleteNode()),
			phase.One(r.letGo()),
			phase.One(r.kept.verify()),
		}
	}
	stages := []phase.Stage{
		phase.One(r.ready()),
		phase.One(r.kept.makeSecrets()),
		phase.One(r.snapshot()),
		phase.One(r.drain()),
	}
	if r.Cluster.Balances(r.going) {
		stages = append(stages, phase.One(r.retireBalancer()))
	}
	return append(stages,
		phase.InTurn(newcomersLast(r.kept.Cluster.Balancers(), r.facts), r.kept.balance),
		phase.One(r.removeMember()),
		phase.One(r.clean()),
		phase.One(r.deleteNode()),
		phase.One(r.forgetNames()),
		phase.One(r.letGo()),
		phase.One(r.kept.verify()),
	)
}
