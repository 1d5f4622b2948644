package upgrade

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/release"
	"github.com/ha-install/ha-install/provision/state"
)

// nodeUpgradeState is what runs on a node before an upgrade, or half way through one.
type nodeUpgradeState struct {
	manifests        map[string]string // masters only: image tags by component
	kubelet          string            // the version that the Node reports
	cordoned         string            // the owner of our cordon, if any; see kube.Cordon
	controlPlaneErr  error             // masters only: why the control plane is down
	interrupted      bool              // an upgrade of this node was interrupted
	staleCheckpoints bool              // the kubelet's CPU or memory manager policy changes
}

// begin reads what runs on each node and decides the order of the masters.
func (u *Upgrade) begin(ctx context.Context) (err error) {
	if err := u.Survey(ctx); err != nil {
		return err
	}
	if err := checkUpgradable(u.Cluster, u.Facts); err != nil {
		return err
	}
	if u.nodes, err = u.inspectNodes(ctx); err != nil {
		return err
	}
	if err := u.checkVersionSkew(); err != nil {
		return err
	}
	if u.targetID, err = u.computeTargetID(ctx); err != nil {
		return err
	}
	leader := ""
	if m := u.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}); m.State.HasQuorum() {
		for _, member := range m.Members {
			if member.Leader {
				leader = member.Host
			}
		}
	}
	u.order = upgradeOrder(u.Cluster, u.nodes, leader)
	balancers, err := u.vipHolderLast(ctx)
	u.balancers = inventory.DedicatedBalancers(balancers)
	return err
}

// checkUpgradable rejects an inventory with too few masters or with nodes that have not joined.
func checkUpgradable(c *inventory.Cluster, facts map[string]node.HostFacts) error {
	if err := requireThreeMasters(c); err != nil {
		return err
	}
	var bare []string
	for _, h := range c.Nodes() {
		if f := facts[h.Name]; h.Role == inventory.RoleControlPlane && !f.Marker.Established || !f.Node {
			bare = append(bare, h.Name)
		}
	}
	if len(bare) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("%s belong to no running cluster yet", strings.Join(bare, ", ")),
		Why:  "an upgrade does not create a cluster or join hosts",
		Run:  "ha-install apply INVENTORY with the version that the cluster has now, then ha-install upgrade INVENTORY",
	}
}

// checkVersionSkew rejects a downgrade, a skipped minor version, a kubelet too far behind, and an
// etcd version that the members cannot move to yet.
func (u *Upgrade) checkVersionSkew() error {
	to, err := release.Parse(u.Cluster.Spec.Kubernetes.Version)
	if err != nil {
		return err
	}
	var apis []release.Version
	kubelets, members := map[string]release.Version{}, map[string]string{}
	for _, ih := range u.Cluster.Nodes() {
		seen := u.nodes[ih.Name]
		is, err := release.Parse(seen.kubelet)
		if err != nil {
			return failure.OnHost(ih.Name, err)
		}
		// A new kubelet beside old manifests marks an interrupted master. That kubelet talks to
		// its own API server, which is upgraded next.
		if seen.manifests == nil || is != to {
			kubelets[ih.Name] = is
		}
		for component, tag := range seen.manifests {
			if component == "etcd" {
				members[ih.Name] = tag
				continue
			}
			v, err := release.Parse(tag)
			if err != nil {
				return failure.OnHost(ih.Name, err)
			}
			apis = append(apis, v)
		}
	}
	problems := release.Skew(apis, kubelets, to)
	if tag := u.imageTag("etcd"); tag != "" {
		problems = append(problems, release.EtcdUpgradeProblems(members, tag)...)
	}
	var all []error
	for _, p := range problems {
		all = append(all, &failure.ConflictError{What: p.What, Why: p.Why, Run: p.Run})
	}
	return phase.Join(all...)
}

// imageTag is the tag of the bundle's image of that name; "" when there is none.
func (u *Upgrade) imageTag(of string) string {
	if u.Bundle == nil {
		return ""
	}
	for _, item := range u.Bundle.For(inventory.RoleControlPlane) {
		for _, image := range item.Images {
			if name, tag, ok := strings.Cut(path.Base(image), ":"); ok && name == of {
				return tag
			}
		}
	}
	return ""
}

// inspectNodes reads the running versions from the masters' disks and the API.
func (u *Upgrade) inspectNodes(ctx context.Context) (map[string]nodeUpgradeState, error) {
	client, err := u.AnyAPI(ctx)
	if err != nil {
		return nil, err
	}
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	registered := map[string]corev1.Node{}
	for _, n := range list.Items {
		registered[n.Name] = n
	}
	var mu sync.Mutex
	seen := map[string]nodeUpgradeState{}
	err = u.Each(ctx, u.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) (err error) {
		n, there := registered[ih.Name]
		if !there {
			return fmt.Errorf("it is not a Node of the cluster; ha-install apply INVENTORY joins it")
		}
		s := nodeUpgradeState{kubelet: n.Status.NodeInfo.KubeletVersion, cordoned: n.Annotations[kube.CordonedBy], interrupted: u.Facts[ih.Name].UpgradeInterrupted}
		if s.staleCheckpoints, err = u.InvalidatesCheckpoints(ctx, h, s.interrupted); err != nil {
			return err
		}
		if ih.Role == inventory.RoleControlPlane {
			tags, err := state.ManifestTags(ctx, h)
			if err != nil {
				return err
			}
			s.manifests, s.controlPlaneErr = tags, gate.ComponentsRunning(u.Session, ih).Run(ctx)
		}
		mu.Lock()
		defer mu.Unlock()
		seen[ih.Name] = s
		return nil
	})
	return seen, err
}

// atVersion reports whether a node's manifests and kubelet are at version to. It ignores
// etcd's tag: etcd has its own versions, and its manifest is written with the others.
func (n nodeUpgradeState) atVersion(to string) bool {
	for component, tag := range n.manifests {
		if component != "etcd" && tag != to {
			return false
		}
	}
	return !n.interrupted && n.kubelet == to && (n.manifests == nil || len(n.manifests) == len(kube.Components))
}

// inProgress reports whether an interrupted run cordoned or changed the node.
func (n nodeUpgradeState) inProgress(to string) bool {
	return n.cordoned != "" || n.partlyUpgraded(to)
}

// partlyUpgraded reports whether an earlier run started replacing the node's components, which
// may explain its current faults. A cordon alone does not count.
func (n nodeUpgradeState) partlyUpgraded(to string) bool {
	if n.atVersion(to) {
		return n.controlPlaneErr != nil
	}
	if n.interrupted || n.manifests != nil && len(n.manifests) < len(kube.Components) || n.kubelet == to {
		return true
	}
	for component, tag := range n.manifests {
		if component != "etcd" && tag == to {
			return true
		}
	}
	return false
}

// upgradeOrder puts interrupted masters first, because no other may go down while one is
// down. Followers come next and the etcd leader last, so that leadership moves once.
func upgradeOrder(c *inventory.Cluster, nodes map[string]nodeUpgradeState, leader string) []inventory.Host {
	rank := func(h inventory.Host) int {
		switch {
		case nodes[h.Name].inProgress(c.Spec.Kubernetes.Version):
			return 0
		case h.Name == leader:
			return 2
		}
		return 1
	}
	masters := c.ControlPlanes()
	slices.SortStableFunc(masters, func(a, b inventory.Host) int { return rank(a) - rank(b) })
	return masters
}
