package provision

import (
	"cmp"
	"context"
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
	*apply // all hosts, with the leaving one
	RemoveOptions
	going  inventory.Host
	kept   *apply      // the remaining hosts
	member etcd.Member // the host's; ID 0 when it has none
	node   bool        // its Node is in the API
	ours   bool        // it has this cluster's ownership marker, so we may clean it
}

// RemoveWorkflow removes a live host from a running cluster. It drains the host, drops it from the
// balancers, removes its etcd member by ID before stopping it, and cleans it. A later
// apply rejoins the host if the inventory still lists it. Remove needs every host, is
// idempotent and resumes an interrupted run.
func RemoveWorkflow(o RemoveOptions) Workflow {
	o.DrainTimeout = cmp.Or(o.DrainTimeout, DefaultDrainTimeout)
	return Workflow{Verb: "remove", Open: func(_ context.Context, s *Site) (Job, error) {
		r := &removal{apply: &apply{Site: s}, RemoveOptions: o}
		return Job{Begin: r.begin, Stages: r.stages, Inputs: r.planInputs}, s.requireLiving(nil, nil)
	}}
}

// begin probes the host's state in the cluster.
func (r *removal) begin(ctx context.Context) (err error) {
	if r.going, err = removable(r.Cluster, r.Host); err != nil {
		return err
	}
	if err := r.Survey(ctx); err != nil {
		return err
	}
	if !r.established {
		return &ConflictError{What: "no master of the inventory is part of a running cluster", Why: "there is no cluster to remove " + r.Host + " from",
			Run: "ha-install reset INVENTORY, if you want to clean the hosts"}
	}
	r.ours = r.facts[r.Host].marker.Cluster == r.Cluster.Metadata.Name
	r.kept = remainingHosts(r.apply, []string{r.Host})
	return r.seeMembership(ctx)
}

// remainingHosts returns the cluster without the leaving hosts. Hosts of the inventory
// that have not joined yet do not count as remaining.
func remainingHosts(all *apply, leaving []string, lost ...inventory.Host) *apply {
	s := all.withOnly(func(ih inventory.Host) bool {
		return !slices.Contains(leaving, ih.Name) && all.facts[ih.Name].marker.Cluster == all.Cluster.Metadata.Name
	}, lost...)
	return &apply{Site: s, facts: all.facts, beginning: all.beginning}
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
		stages = append(stages, phase.One(retireBalancer(r.Site, r.going, r.kept.oneHolder())))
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
