package upgrade

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/defaults"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// Options configure an upgrade.
type Options struct {
	Step Step
	// DrainTimeout bounds the drain of one Node; 0 means cordon.DefaultDrainTimeout.
	DrainTimeout time.Duration
	// DeleteUnmanaged allows deleting pods that no controller will recreate.
	DeleteUnmanaged bool
	// Workloads says how long the next Node waits for the workloads that a drain evicted.
	Workloads cordon.Patience
	// Without names workers to leave out. A later run upgrades them.
	Without []string
	// Group, if set, leaves out all workers that are not in this group of the inventory.
	Group string
	// WorkersAtOnce is how many workers are upgraded at a time; 0 means one.
	WorkersAtOnce int
	// AcceptConfig lets the inventory overwrite differing values in kubeadm's ConfigMaps, and on the masters.
	AcceptConfig bool
	// AcceptRemoved allows the upgrade although clients use APIs that the new version removes.
	AcceptRemoved bool
	// Via names the software for minors between the cluster's and the target: absolute paths of bundles, or with
	// software from upstream, releases. Upstream's newest patch is the default.
	Via []string
	// Backup is where the snapshot from before the upgrade goes.
	Backup snapshot.Options
	// Before and After are optional hooks. They are called with a host's name before it is
	// changed and once it is back.
	Before, After func(ctx context.Context, host string) error
}

// clusterUpgrade is one run of `ha-install upgrade`. The inventory names the version
// to be reached, and its bundle.
type clusterUpgrade struct {
	*node.Kit
	Options
	nodes    map[string]nodeUpgradeState // by host
	targetID string                      // names the target version or settings
	order    []inventory.Host            // masters, the leader of etcd last
	// balancers are the dedicated balancer hosts, the VIP holder last.
	balancers []inventory.Host
	etcdStep  etcdStep
	rollout   *Rollout      // nil unless apply runs the steps, for the settings alone
	restarts  []phase.Stage // of Reversible and Back

	// In an upgrade over several minors:
	onward        []*clusterUpgrade // the steps after this one
	proxyVersion  string            // of kube-proxy before this step
	takesEtcdStep bool              // see takeEtcdStepAlong

	drainer       *cordon.Drainer
	work          rehearse.Work
	untouched     untouchedNodes
	misconfigured []string // see isMisconfigured
	awaited       []string // Nodes whose evicted workloads an earlier run did not see return

	due      hostCache[bool]          // whether the host needs the upgrade
	binaries hostCache[[]bundle.Item] // the binaries to replace
	edits    hostCache[[]drift.Finding]

	dns podnetwork.DNSRollout

	givesDefaults bool              // only the verb does, before its first step
	newDefaults   defaults.Verdicts // of those that the cluster lacked
}

func newUpgrade(ctx context.Context, s *session.Session, o Options) (*clusterUpgrade, error) {
	later, err := outsideOfGroup(s.Cluster, o.Group)
	if err != nil {
		return nil, err
	}
	if err := s.LeaveOutByName(append(later, o.Without...)); err != nil {
		return nil, err
	}
	k, err := node.Open(ctx, s)
	if err != nil {
		return nil, err
	}
	k.Upgrades = true
	return upgradeWith(k, o), nil
}

func upgradeWith(k *node.Kit, o Options) *clusterUpgrade {
	if o.DrainTimeout == 0 {
		o.DrainTimeout = cordon.DefaultDrainTimeout
	}
	o.WorkersAtOnce = max(o.WorkersAtOnce, 1)
	drainer := &cordon.Drainer{
		Session: k.Session, Owner: upgradeCordonOwner, Workloads: o.Workloads,
		Options: kube.DrainOptions{Timeout: o.DrainTimeout, Force: o.DeleteUnmanaged},
	}
	return &clusterUpgrade{Kit: k, Options: o, drainer: drainer}
}

// changesMinor reports whether a node's kubelet changes minor version, which requires a drain.
func (u *clusterUpgrade) changesMinor(ih inventory.Host) bool {
	is, err := release.Parse(u.nodes[ih.Name].kubelet)
	to, err2 := release.Parse(u.Cluster.Spec.Kubernetes.Version)
	return err != nil || err2 != nil || is.Minor != to.Minor
}

// needsDrain reports whether the Node is drained before its upgrade.
func (u *clusterUpgrade) needsDrain(ih inventory.Host) bool {
	if u.rollout != nil {
		d := u.rollout.nodes[ih.Name]
		return u.nodes[ih.Name].staleCheckpoints && !u.waits(ih) && (len(d.changed) > 0 || d.interrupted || u.AcceptConfig)
	}
	return u.changesMinor(ih) && !u.StopsOnlyNode() || u.nodes[ih.Name].staleCheckpoints
}
