package members

import (
	"cmp"
	"context"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// RemoveOptions selects the host to remove and the acceptable disruption.
type RemoveOptions struct {
	Host string // must still be in the inventory
	// DrainTimeout bounds pod eviction; 0 means node.DefaultDrainTimeout.
	DrainTimeout time.Duration
	// DeleteUnmanaged allows deleting pods that no controller will recreate.
	DeleteUnmanaged bool
	// Force accepts a cluster that tolerates no master failure afterwards.
	Force bool
	// Backup says where to save the snapshot taken first. Removing a worker takes none.
	Backup snapshot.Options
}

// removal is one run of `ha-install remove`. It works with two views of the
// cluster, on the same connections and under the same lock: one with the host
// and one without.
type removal struct {
	current *node.Kit // all hosts, with the leaving one
	RemoveOptions
	leaving   inventory.Host
	remaining *node.Kit     // the remaining hosts
	member    quorum.Member // the host's; ID 0 when it has none
	node      bool          // its Node is in the API
	owned     bool          // it has this cluster's ownership marker, so we may clean it
}

// Remove removes a live host from a running cluster. It drains the host, drops it from the
// balancers, removes its etcd member by ID before stopping it, and cleans it. A later
// apply rejoins the host if the inventory still lists it. Remove needs every host, is
// idempotent and resumes an interrupted run.
func Remove(o RemoveOptions) session.Workflow {
	o.DrainTimeout = cmp.Or(o.DrainTimeout, node.DefaultDrainTimeout)
	return session.Workflow{Verb: "remove", Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		r := &removal{current: &node.Kit{Session: s}, RemoveOptions: o}
		return session.Job{Begin: r.begin, Stages: r.stages, Inputs: r.current.PlanInputs}, requireSurvivors(s, nil, nil)
	}}
}

// begin probes the host's state in the cluster.
func (r *removal) begin(ctx context.Context) (err error) {
	if r.leaving, err = FindRemovable(r.current.Cluster, r.Host); err != nil {
		return err
	}
	if err := r.current.Survey(ctx); err != nil {
		return err
	}
	if !r.current.Established {
		return &failure.ConflictError{What: "no master of the inventory is part of a running cluster", Why: "there is no cluster to remove " + r.Host + " from",
			Run: "ha-install reset INVENTORY, if you want to clean the hosts"}
	}
	r.owned = r.current.Facts[r.Host].Marker.Cluster == r.current.Cluster.Metadata.Name
	r.remaining = remainingHosts(r.current, []string{r.Host})
	return r.probeMembership(ctx)
}

// remainingHosts returns the cluster without the leaving hosts. Hosts of the inventory
// that have not joined yet do not count as remaining.
func remainingHosts(all *node.Kit, leaving []string, lost ...inventory.Host) *node.Kit {
	s := all.Only(func(ih inventory.Host) bool {
		return !slices.Contains(leaving, ih.Name) && all.Facts[ih.Name].Marker.Cluster == all.Cluster.Metadata.Name
	}, lost...)
	return &node.Kit{Session: s, Facts: all.Facts, StartingPoint: all.StartingPoint}
}

// Removable checks from the inventory alone that a host can be removed.
func Removable(c *inventory.Cluster, name string) error {
	_, err := FindRemovable(c, name)
	return err
}

// FindRemovable returns the named host if the cluster can run without it.
func FindRemovable(c *inventory.Cluster, name string) (inventory.Host, error) {
	ih, ok := c.HostByName(name)
	switch {
	case !ok:
		return ih, &failure.ConflictError{What: "the inventory has no host " + name + c.SuggestHost(name), Why: "a host must stay in the inventory until it is removed from the cluster",
			Run: "if you deleted its entry, put it back, then the same command again"}
	case ih.Role == inventory.RoleLoadBalancer:
		return ih, &failure.ConflictError{What: name + " is a balancer", Why: "it has no etcd member and no Node",
			Run: "once the other balancers hold the endpoint, remove it from the inventory and power it off; then ha-install apply INVENTORY"}
	case ih.Role == inventory.RoleControlPlane && len(c.ControlPlanes()) == 1:
		return ih, &failure.ConflictError{What: name + " is the last master", Why: "without it there is no cluster",
			Run: "add other masters first. Only to take the whole cluster down: ha-install reset INVENTORY"}
	}
	return ih, nil
}

// probeMembership looks up the host's etcd member and Node.
func (r *removal) probeMembership(ctx context.Context) error {
	if r.leaving.Role == inventory.RoleControlPlane {
		v, err := r.current.Etcd.Gate(ctx, quorum.Want{What: "probe " + r.Host, Learners: quorum.AnyLearners}, etcd.PreGateBudget)
		if err != nil {
			return err
		}
		if m, ok := v.Find(0, layout.PeerURL(r.leaving)); ok {
			r.member = m
		}
	}
	client, err := r.remaining.AnyAPI(ctx)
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
	if r.leaving.Role == inventory.RoleWorker {
		return []phase.Stage{
			phase.One(r.ready()),
			phase.One(r.drain()),
			phase.One(r.clean()),
			phase.One(r.deleteNode()),
			phase.One(r.markRemoved()),
			phase.One(controlplane.Verify(r.remaining)),
		}
	}
	stages := []phase.Stage{
		phase.One(r.ready()),
		phase.One(node.EnsureSecrets(r.remaining)),
		phase.One(r.snapshot()),
		phase.One(r.drain()),
	}
	if r.current.Cluster.Balances(r.leaving) {
		stages = append(stages, phase.One(balancer.Retire(r.current.Session, r.leaving, balancer.OneVIPHolder(r.remaining))))
	}
	return append(stages,
		r.remaining.InTurn(balancer.NewcomersLast(r.remaining.Cluster.Balancers(), r.current.Facts), balancer.Configure),
		phase.One(r.removeMember()),
		phase.One(r.clean()),
		phase.One(r.deleteNode()),
		phase.One(pruneCertSANs(r.remaining, r.current.Cluster)),
		phase.One(r.markRemoved()),
		phase.One(controlplane.Verify(r.remaining)),
	)
}
