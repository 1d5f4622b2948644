package upgrade

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/podnetwork"
	"github.com/ha-install/ha-install/provision/release"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// Options configure an upgrade.
type Options struct {
	// DrainTimeout bounds the drain of one Node; 0 means DefaultDrainTimeout.
	DrainTimeout time.Duration
	// DeleteUnmanaged allows deleting pods that no controller will recreate.
	DeleteUnmanaged bool
	// WorkersAtOnce is how many workers are upgraded at a time; 0 means one.
	WorkersAtOnce int
	// AcceptConfig lets the inventory overwrite differing values in kubeadm-config.
	AcceptConfig bool
	// AcceptRemoved allows the upgrade although clients use APIs that the new version removes.
	AcceptRemoved bool
	// Backup is where the snapshot from before the upgrade goes.
	Backup snapshot.Options
	// Before and After are optional hooks. They are called with a host's name before it is
	// changed and once it is back.
	Before, After func(ctx context.Context, host string) error
}

// Upgrade is one run of `ha-install upgrade`. The inventory names the version
// to be reached, and its bundle.
type Upgrade struct {
	*node.Kit
	Options
	nodes    map[string]nodeUpgradeState // by host
	targetID string                      // names the target version or settings
	order    []inventory.Host            // masters, the leader of etcd last
	// balancers are the dedicated balancer hosts, the VIP holder last.
	balancers []inventory.Host

	mu       sync.Mutex
	dueCache map[string]bool          // by host: whether it needs the upgrade
	binaries map[string][]bundle.Item // by host: the binaries to replace
}

func NewUpgrade(s *session.Session, o Options) (*Upgrade, error) {
	a, err := node.Open(s)
	if err != nil {
		return nil, err
	}
	if o.DrainTimeout == 0 {
		o.DrainTimeout = node.DefaultDrainTimeout
	}
	o.WorkersAtOnce = max(o.WorkersAtOnce, 1)
	return &Upgrade{Kit: a, Options: o, dueCache: map[string]bool{}, binaries: map[string][]bundle.Item{}}, nil
}

// Workflow takes a running cluster to the inventory's version: one master at a time, then
// the workers. It resumes an interrupted run and changes nothing on an up-to-date
// cluster.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: "upgrade", Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		u, err := NewUpgrade(s, o)
		if err != nil {
			return session.Job{}, err
		}
		return session.Job{Begin: u.begin, Stages: u.stages, Inputs: u.PlanInputs}, nil
	}}
}

func (u *Upgrade) stages() []phase.Stage {
	c := u.Cluster
	stages := []phase.Stage{
		phase.One(u.preflightPhase()),
		phase.One(u.ready()),
		// One master at a time: unpacking loads its disk and CPU while it serves.
		phase.InSequence(c.ControlPlanes(), u.stageBinaries),
		u.InTurn(c.ControlPlanes(), node.Images),
		phase.InParallel(c.Workers(), u.stageBinaries),
		u.AtOnce(c.Workers(), node.Images),
		phase.One(node.EnsureSecrets(u.Kit)),
		phase.One(controlplane.StoreClusterStateExisting(u.Session)),
		phase.InParallel(c.ControlPlanes(), u.saveKubernetesDir),
		phase.One(u.backup()),
		phase.One(u.readmitHealthy()),
		phase.One(podnetwork.DNSBeforeDrains(u.Session)),
	}
	for _, ih := range u.order {
		stages = append(stages, u.masterStage(ih))
	}
	stages = append(stages, phase.One(u.addon(kube.CoreDNS)), phase.One(podnetwork.RollOutDNS(u.Session)), phase.One(u.addon(kube.KubeProxy)), phase.One(u.uploadConfig()),
		phase.One(node.DeleteLeftoverTokens(u.Session)), phase.One(podnetwork.InstallPlugin(u.Kit)), phase.One(podnetwork.ReconcilePolicy(u.Kit, false)))
	stages = append(stages, phase.InSequence(u.balancers, u.upgradePackages))
	for batch := range slices.Chunk(c.Workers(), u.WorkersAtOnce) {
		stages = append(stages, u.hookStage("before-host", u.Before, batch), phase.InParallel(batch, u.drain), phase.InParallel(batch, u.upgradePackages), phase.InParallel(batch, u.upgradeWorker),
			phase.InParallel(batch, u.uncordon), u.hookStage("after-host", u.After, batch))
	}
	// Deleting large files loads the disk too.
	stages = append(stages, phase.InSequence(c.ControlPlanes(), u.removeStaged), phase.InParallel(c.Workers(), u.removeStaged))
	return append(stages, phase.One(controlplane.Verify(u.Kit)), phase.One(podnetwork.VerifyDataPath(u.Kit)), phase.One(podnetwork.VerifyPods(u.Session)))
}

// masterStage holds all phases for one master. They finish before the next master starts.
func (u *Upgrade) masterStage(ih inventory.Host) phase.Stage {
	return phase.Stage{Phases: slices.Concat(u.hookPhases("before-host", u.Before, ih),
		[]phase.Phase{u.drain(ih), u.upgradePackages(ih), u.upgradeMaster(ih), balancer.Readmit(u.Kit, ih), u.uncordon(ih)}, u.hookPhases("after-host", u.After, ih))}
}

// hookPhases runs the operator's hook for a host that needs the upgrade. A nil hook yields
// no phase.
func (u *Upgrade) hookPhases(name string, hook func(context.Context, string) error, ih inventory.Host) []phase.Phase {
	if hook == nil {
		return nil
	}
	return []phase.Phase{{
		Name: name, Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			due, err := u.needsUpgrade(ctx, ih)
			return !due && !u.nodes[ih.Name].inProgress(u.Cluster.Spec.Kubernetes.Version), err
		},
		Do: func(ctx context.Context) error { return hook(ctx, ih.Name) },
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: phase.ChangeRun, Name: "the program of --" + name, Text: "with " + ih.Name + " as its argument, on this machine"}}, nil
		},
	}}
}

func (u *Upgrade) hookStage(name string, hook func(context.Context, string) error, hosts []inventory.Host) phase.Stage {
	var s phase.Stage
	for _, ih := range hosts {
		s.Phases = append(s.Phases, u.hookPhases(name, hook, ih)...)
	}
	return s
}

// readmitHealthy re-enables the masters that an interrupted run left disabled in the
// balancers. A master that is down is re-enabled after its own upgrade.
func (u *Upgrade) readmitHealthy() phase.Phase {
	well := slices.DeleteFunc(u.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return u.nodes[ih.Name].controlPlaneErr != nil })
	return balancer.ReadmitMasters(u.Session, well)
}

// changesMinor reports whether a node's kubelet changes minor version, which requires a drain.
func (u *Upgrade) changesMinor(ih inventory.Host) bool {
	is, err := release.Parse(u.nodes[ih.Name].kubelet)
	to, err2 := release.Parse(u.Cluster.Spec.Kubernetes.Version)
	return err != nil || err2 != nil || is.Minor != to.Minor
}

// needsDrain reports whether the Node is drained before its upgrade.
func (u *Upgrade) needsDrain(ih inventory.Host) bool {
	return u.changesMinor(ih) || u.nodes[ih.Name].staleCheckpoints
}

func requireThreeMasters(c *inventory.Cluster) error {
	if n := len(c.ControlPlanes()); n < controlplane.MinMastersToHarden {
		return &failure.ConflictError{
			What: fmt.Sprintf("an upgrade without an outage needs three masters or more, the cluster has %d", n),
			Why:  "while one master restarts, the others must keep quorum and serve clients",
			Run:  "add masters to the inventory and run ha-install apply INVENTORY first; or reset the trial cluster and create it again",
		}
	}
	return nil
}
