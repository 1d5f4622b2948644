package provision

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates"
)

// ResetOptions configures a reset.
type ResetOptions struct {
	// Backup says where to save the snapshot taken before the reset.
	Backup BackupOptions
	// NoBackup skips that snapshot.
	NoBackup bool
}

// takedown is one run of `ha-install reset`.
type takedown struct {
	*apply
	ResetOptions
	seen map[string]resetFacts // only hosts with an ownership marker
	// backedUp is the path of the backup that this run took, or "".
	backedUp string
}

// ResetWorkflow takes a backup, then removes the cluster from workers, masters and balancers, in
// that order. It moves keys, manifests and etcd data aside on each host, so a mistaken
// reset can be undone. It skips hosts without this cluster's ownership marker.
func ResetWorkflow(o ResetOptions) Workflow {
	return Workflow{Verb: "reset", DuringRestore: true, Open: func(_ context.Context, s *Site) (Job, error) {
		r := &takedown{apply: &apply{Site: s}, ResetOptions: o}
		return Job{Begin: r.look, Stages: r.stages}, s.RequireAll()
	}}
}

func (r *takedown) stages() []phase.Stage {
	c := r.Cluster
	return []phase.Stage{
		phase.One(r.backup()),
		phase.AtOnce(r.ours(c.Workers()), r.resetNode),
		phase.AtOnce(r.ours(c.ControlPlanes()), r.resetMaster),
		phase.AtOnce(r.ours(mayBalance(c)), r.resetBalancer),
		phase.AtOnce(r.ours(c.Spec.Hosts), r.disown),
	}
}

// ours returns the hosts that have this cluster's ownership marker.
func (r *takedown) ours(hosts []inventory.Host) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return !r.isOurs(ih) })
}

func (r *takedown) isOurs(ih inventory.Host) bool {
	return r.seen[ih.Name].Cluster == r.Cluster.Metadata.Name
}

// mayBalance returns the hosts that run a balancer, or may still run one from an earlier
// inventory.
func mayBalance(c *inventory.Cluster) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(h inventory.Host) bool { return h.Role != inventory.RoleLoadBalancer && !c.Balances(h) })
}

func (s *apply) resetNode(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "reset", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h, err := s.host(ih.Name)
			if err != nil {
				return err
			}
			if err := endSchedule(ctx, h); err != nil {
				return err
			}
			if err := cleanNode(ctx, h); err != nil {
				return err
			}
			// The next cluster may have another pod network: the runtime takes
			// the first file that it finds, and nodes would be Ready without one.
			if err := keepEntries(ctx, h, templates.CNIConfigDir); err != nil {
				return err
			}
			// Files saved by an upgrade belong to this cluster; the next must not reuse them.
			if err := keep(ctx, h, beforeUpgrade); err != nil {
				return err
			}
			return endUnits(ctx, h, []string{"systemctl", "disable"}, "kubelet.service")
		},
	}
}

func (s *apply) resetBalancer(ih inventory.Host) phase.Phase {
	name := "reset"
	if ih.Role != inventory.RoleLoadBalancer {
		name = "reset-balancer" // this master already has a "reset" phase
	}
	return phase.Phase{
		Name: name, Host: ih.Name,
		Do: func(ctx context.Context) error {
			h, err := s.host(ih.Name)
			if err != nil {
				return err
			}
			return endBalancer(ctx, h)
		},
	}
}

// disown removes the ownership marker and related state, but keeps step records. It runs
// last, so an interrupted reset can be repeated.
func (s *apply) disown(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "disown", Host: ih.Name,
		Do: func(ctx context.Context) error {
			h, err := s.host(ih.Name)
			if err != nil {
				return err
			}
			_, err = h.Run(ctx, host.Command{Argv: []string{"rm", "-rf", markerFile, stateDir + "/kubeadm", stateDir + "/manifests", stateDir + "/owed", restoreFile, restoreDir}})
			return err
		},
	}
}

// resetFacts is the state of a host before the reset.
type resetFacts struct {
	marker
	manifest, data bool // of etcd
}

// look reads which cluster each host belongs to, and whether it has an etcd.
func (r *takedown) look(ctx context.Context) error {
	var mu sync.Mutex
	r.seen = map[string]resetFacts{}
	return r.onAll(ctx, r.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		m, err := readMarker(ctx, h)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		there, err := h.Stat(ctx, etcdManifest, etcdMember)
		if err != nil {
			return err
		}
		_, manifest := there[etcdManifest]
		_, data := there[etcdMember]
		mu.Lock()
		defer mu.Unlock()
		r.seen[ih.Name] = resetFacts{marker: m, manifest: manifest, data: data}
		return nil
	})
}
