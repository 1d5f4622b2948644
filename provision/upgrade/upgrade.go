package upgrade

import (
	"context"
	"fmt"
	"slices"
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
	"github.com/ha-install/ha-install/provision/preflight"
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

	due      hostCache[bool]          // whether the host needs the upgrade
	binaries hostCache[[]bundle.Item] // the binaries to replace
}

func NewUpgrade(s *session.Session, o Options) (*Upgrade, error) {
	k, err := node.Open(s)
	if err != nil {
		return nil, err
	}
	if o.DrainTimeout == 0 {
		o.DrainTimeout = node.DefaultDrainTimeout
	}
	o.WorkersAtOnce = max(o.WorkersAtOnce, 1)
	return &Upgrade{Kit: k, Options: o}, nil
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

// stages lists the steps from the running cluster to a verified, upgraded one.
func (u *Upgrade) stages() []phase.Stage {
	return slices.Concat(
		u.checkAndPrepare(),
		u.masterStages(),
		u.addonsAndConfig(),
		[]phase.Stage{phase.InSequence(u.balancers, u.upgradePackages)},
		u.workerStages(),
		u.cleanUpAndVerify(),
	)
}

func (u *Upgrade) checkAndPrepare() []phase.Stage {
	c := u.Cluster
	return []phase.Stage{
		// Any balancer configuration is acceptable, because an upgrade writes none.
		phase.One(node.PreflightWith(u.Kit, preflight.Options{})),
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
}

// masterStages finishes all phases of one master before the next master starts.
func (u *Upgrade) masterStages() (stages []phase.Stage) {
	for _, ih := range u.order {
		stages = append(stages, phase.Stage{Phases: slices.Concat(
			u.hookPhases("before-host", u.Before, ih),
			[]phase.Phase{
				u.drain(ih),
				u.upgradePackages(ih),
				u.upgradeMaster(ih),
				balancer.Readmit(u.Kit, ih),
				u.uncordon(ih),
			},
			u.hookPhases("after-host", u.After, ih),
		)})
	}
	return stages
}

func (u *Upgrade) addonsAndConfig() []phase.Stage {
	return []phase.Stage{
		phase.One(u.addon(kube.CoreDNS)),
		phase.One(podnetwork.RollOutDNS(u.Session)),
		phase.One(u.addon(kube.KubeProxy)),
		phase.One(u.uploadConfig()),
		phase.One(node.DeleteLeftoverTokens(u.Session)),
		phase.One(podnetwork.InstallPlugin(u.Kit)),
		phase.One(podnetwork.ReconcilePolicy(u.Kit, false)),
	}
}

func (u *Upgrade) workerStages() (stages []phase.Stage) {
	for batch := range slices.Chunk(u.Cluster.Workers(), u.WorkersAtOnce) {
		stages = append(stages,
			u.hookStage("before-host", u.Before, batch),
			phase.InParallel(batch, u.drain),
			phase.InParallel(batch, u.upgradePackages),
			phase.InParallel(batch, u.upgradeWorker),
			phase.InParallel(batch, u.uncordon),
			u.hookStage("after-host", u.After, batch),
		)
	}
	return stages
}

func (u *Upgrade) cleanUpAndVerify() []phase.Stage {
	return []phase.Stage{
		// One master at a time: deleting large files loads its disk.
		phase.InSequence(u.Cluster.ControlPlanes(), u.removeStaged),
		phase.InParallel(u.Cluster.Workers(), u.removeStaged),
		phase.One(controlplane.Verify(u.Kit)),
		phase.One(podnetwork.VerifyDataPath(u.Kit)),
		phase.One(podnetwork.VerifyPods(u.Session)),
	}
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
	healthy := slices.DeleteFunc(u.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return u.nodes[ih.Name].controlPlaneErr != nil })
	return balancer.ReadmitMasters(u.Session, healthy)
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
