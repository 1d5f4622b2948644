package provision

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/release"
)

// UpgradeOptions configure an upgrade.
type UpgradeOptions struct {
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
	Backup BackupOptions
	// Before and After are optional hooks. They are called with a host's name before it is
	// changed and once it is back.
	Before, After func(ctx context.Context, host string) error
}

// DefaultDrainTimeout is the default time limit for draining a Node.
const DefaultDrainTimeout = 5 * time.Minute

// upgrade is one run of `ha-install upgrade`. The inventory names the version
// to be reached, and its bundle.
type upgrade struct {
	*apply
	UpgradeOptions
	nodes map[string]nodeSeen // by host
	goal  string              // names the target version or settings
	order []inventory.Host    // masters, the leader of etcd last
	// balancers are the dedicated balancer hosts, the VIP holder last.
	balancers []inventory.Host

	mu       sync.Mutex
	dues     map[string]bool          // by host: whether it needs the upgrade
	binaries map[string][]bundle.Item // by host: the binaries to replace
}

func newUpgrade(s *Site, o UpgradeOptions) (*upgrade, error) {
	a, err := newApply(s)
	if err != nil {
		return nil, err
	}
	if o.DrainTimeout == 0 {
		o.DrainTimeout = DefaultDrainTimeout
	}
	o.WorkersAtOnce = max(o.WorkersAtOnce, 1)
	return &upgrade{apply: a, UpgradeOptions: o, dues: map[string]bool{}, binaries: map[string][]bundle.Item{}}, nil
}

// UpgradeWorkflow takes a running cluster to the inventory's version: one master at a time, then
// the workers. It resumes an interrupted run and changes nothing on an up-to-date
// cluster.
func UpgradeWorkflow(o UpgradeOptions) Workflow {
	return Workflow{Verb: "upgrade", Open: func(_ context.Context, s *Site) (Job, error) {
		u, err := newUpgrade(s, o)
		if err != nil {
			return Job{}, err
		}
		return Job{Begin: u.begin, Stages: u.stages, Inputs: u.planInputs}, nil
	}}
}

func (u *upgrade) stages() []phase.Stage {
	c := u.Cluster
	stages := []phase.Stage{
		phase.One(u.preflight()),
		phase.One(u.ready()),
		// One master at a time: unpacking loads its disk and CPU while it serves.
		phase.InTurn(c.ControlPlanes(), u.stage),
		phase.InTurn(c.ControlPlanes(), u.images),
		phase.AtOnce(c.Workers(), u.stage),
		phase.AtOnce(c.Workers(), u.images),
		phase.One(u.makeSecrets()),
		phase.One(u.rememberExisting()),
		phase.AtOnce(c.ControlPlanes(), u.keepFiles),
		phase.One(u.backup()),
		phase.One(u.readmitWell()),
		phase.One(u.dnsBeforeDrains()),
	}
	for _, ih := range u.order {
		stages = append(stages, u.masterInTurn(ih))
	}
	stages = append(stages, phase.One(u.addon(kube.CoreDNS)), phase.One(u.dns()), phase.One(u.addon(kube.KubeProxy)), phase.One(u.config()),
		phase.One(u.sweepTokens()), phase.One(u.network()), phase.One(u.networkPolicy(false)))
	stages = append(stages, phase.InTurn(u.balancers, u.packages))
	for batch := range slices.Chunk(c.Workers(), u.WorkersAtOnce) {
		stages = append(stages, u.eachAnnounced("before-host", u.Before, batch), phase.AtOnce(batch, u.drain), phase.AtOnce(batch, u.packages), phase.AtOnce(batch, u.worker),
			phase.AtOnce(batch, u.uncordon), u.eachAnnounced("after-host", u.After, batch))
	}
	// Deleting large files loads the disk too.
	stages = append(stages, phase.InTurn(c.ControlPlanes(), u.tidy), phase.AtOnce(c.Workers(), u.tidy))
	return append(stages, phase.One(u.verify()), phase.One(u.dataPath()), phase.One(u.verifyPods()))
}

// masterInTurn holds all phases for one master. They finish before the next master starts.
func (u *upgrade) masterInTurn(ih inventory.Host) phase.Stage {
	return phase.Stage{Phases: slices.Concat(u.announce("before-host", u.Before, ih),
		[]phase.Phase{u.drain(ih), u.packages(ih), u.master(ih), u.readmit(ih), u.uncordon(ih)}, u.announce("after-host", u.After, ih))}
}

// announce runs the operator's hook for a host that needs the upgrade. A nil hook yields
// no phase.
func (u *upgrade) announce(name string, hook func(context.Context, string) error, ih inventory.Host) []phase.Phase {
	if hook == nil {
		return nil
	}
	return []phase.Phase{{
		Name: name, Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			due, err := u.due(ctx, ih)
			return !due && !u.nodes[ih.Name].begun(u.Cluster.Spec.Kubernetes.Version), err
		},
		Do: func(ctx context.Context) error { return hook(ctx, ih.Name) },
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "the program of --" + name, Text: "with " + ih.Name + " as its argument, on this machine"}}, nil
		},
	}}
}

func (u *upgrade) eachAnnounced(name string, hook func(context.Context, string) error, hosts []inventory.Host) phase.Stage {
	var s phase.Stage
	for _, ih := range hosts {
		s.Phases = append(s.Phases, u.announce(name, hook, ih)...)
	}
	return s
}

// readmitWell re-enables the masters that an interrupted run left disabled in the
// balancers. A master that is down is re-enabled after its own upgrade.
func (u *upgrade) readmitWell() phase.Phase {
	well := slices.DeleteFunc(u.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return u.nodes[ih.Name].out != nil })
	return u.readmitting(well)
}

// minor reports whether a node's kubelet changes minor version, which requires a drain.
func (u *upgrade) minor(ih inventory.Host) bool {
	is, err := release.Parse(u.nodes[ih.Name].kubelet)
	to, err2 := release.Parse(u.Cluster.Spec.Kubernetes.Version)
	return err != nil || err2 != nil || is.Minor != to.Minor
}

// emptied reports whether the Node is drained before its upgrade.
func (u *upgrade) emptied(ih inventory.Host) bool { return u.minor(ih) || u.nodes[ih.Name].repinned }

func fewMasters(c *inventory.Cluster) error {
	if n := len(c.ControlPlanes()); n < hardenFrom {
		return &ConflictError{
			What: fmt.Sprintf("an upgrade without an outage needs three masters or more, the cluster has %d", n),
			Why:  "while one master restarts, the others must keep quorum and serve clients",
			Run:  "add masters to the inventory and run ha-install apply INVENTORY first; or reset the trial cluster and create it again",
		}
	}
	return nil
}
