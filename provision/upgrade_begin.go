package provision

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
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/release"
)

// nodeSeen is what runs on a node before an upgrade, or half way through one.
type nodeSeen struct {
	manifests map[string]string // masters only: image tags by component
	kubelet   string            // the version that the Node reports
	cordoned  string            // the owner of our cordon, if any; see kube.Cordon
	out       error             // masters only: why the control plane is down
	broken    bool              // an upgrade of this node was interrupted
	repinned  bool              // the kubelet's CPU or memory manager policy changes
}

// begin reads what runs on each node and decides the order of the masters.
func (u *upgrade) begin(ctx context.Context) (err error) {
	if err := u.Survey(ctx); err != nil {
		return err
	}
	if err := upgradable(u.Cluster, u.facts); err != nil {
		return err
	}
	if u.nodes, err = u.seeNodes(ctx); err != nil {
		return err
	}
	if err := u.mayStep(); err != nil {
		return err
	}
	if u.goal, err = u.goalOf(ctx); err != nil {
		return err
	}
	leader := ""
	if m := u.members.Look(ctx, etcd.Options{ReadOnly: true}); m.State.HasQuorum() {
		for _, member := range m.Members {
			if member.Leader {
				leader = member.Host
			}
		}
	}
	u.order = upgradeOrder(u.Cluster, u.nodes, leader)
	balancers, err := u.holderLast(ctx)
	u.balancers = notNodes(balancers)
	return err
}

// upgradable rejects an inventory with too few masters or with nodes that have not joined.
func upgradable(c *inventory.Cluster, facts map[string]hostFacts) error {
	if err := fewMasters(c); err != nil {
		return err
	}
	var bare []string
	for _, h := range c.Nodes() {
		if f := facts[h.Name]; h.Role == inventory.RoleControlPlane && !f.marker.Established || !f.node {
			bare = append(bare, h.Name)
		}
	}
	if len(bare) == 0 {
		return nil
	}
	return &ConflictError{
		What: fmt.Sprintf("%s belong to no running cluster yet", strings.Join(bare, ", ")),
		Why:  "an upgrade does not create a cluster or join hosts",
		Run:  "ha-install apply INVENTORY with the version that the cluster has now, then ha-install upgrade INVENTORY",
	}
}

// mayStep rejects a downgrade, a skipped minor version, a kubelet too far behind, and an
// etcd version that the members cannot move to yet.
func (u *upgrade) mayStep() error {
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
			return onHost(ih.Name, err)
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
				return onHost(ih.Name, err)
			}
			apis = append(apis, v)
		}
	}
	problems := release.Skew(apis, kubelets, to)
	if tag := u.imageTag("etcd"); tag != "" {
		problems = append(problems, release.EtcdCrossing(members, tag)...)
	}
	var all []error
	for _, p := range problems {
		all = append(all, &ConflictError{What: p.What, Why: p.Why, Run: p.Run})
	}
	return phase.Join(all...)
}

// imageTag is the tag of the bundle's image of that name; "" when there is none.
func (u *upgrade) imageTag(of string) string {
	if u.bundle == nil {
		return ""
	}
	for _, item := range u.bundle.For(inventory.RoleControlPlane) {
		for _, image := range item.Images {
			if name, tag, ok := strings.Cut(path.Base(image), ":"); ok && name == of {
				return tag
			}
		}
	}
	return ""
}

// seeNodes reads the running versions from the masters' disks and the API.
func (u *upgrade) seeNodes(ctx context.Context) (map[string]nodeSeen, error) {
	client, err := u.anyAPI(ctx)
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
	seen := map[string]nodeSeen{}
	err = u.onAll(ctx, u.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) (err error) {
		n, there := registered[ih.Name]
		if !there {
			return fmt.Errorf("it is not a Node of the cluster; ha-install apply INVENTORY joins it")
		}
		s := nodeSeen{kubelet: n.Status.NodeInfo.KubeletVersion, cordoned: n.Annotations[kube.CordonedBy], broken: u.facts[ih.Name].exchanging}
		if s.repinned, err = u.repins(ctx, h, s.broken); err != nil {
			return err
		}
		if ih.Role == inventory.RoleControlPlane {
			tags, err := manifestTags(ctx, h)
			if err != nil {
				return err
			}
			s.manifests, s.out = tags, u.columnRuns(ih).Run(ctx)
		}
		mu.Lock()
		defer mu.Unlock()
		seen[ih.Name] = s
		return nil
	})
	return seen, err
}

// manifestTags returns the image tags of a master's static pods. It omits a component
// whose manifest is missing or invalid, as after a full disk.
func manifestTags(ctx context.Context, h host.Reader) (map[string]string, error) {
	var paths []string
	for _, component := range kube.Components {
		paths = append(paths, kube.ManifestDir+"/"+component+".yaml")
	}
	there, err := h.Stat(ctx, paths...)
	if err != nil {
		return nil, err
	}
	tags := map[string]string{}
	for i, component := range kube.Components {
		if _, ok := there[paths[i]]; !ok {
			continue
		}
		manifest, err := h.ReadFile(ctx, paths[i])
		if err != nil {
			return nil, err
		}
		if tag, err := imageVersion(paths[i], manifest); err == nil {
			tags[component] = tag
		}
	}
	return tags, nil
}

// arrived reports whether a node's manifests and kubelet are at version to. It ignores
// etcd's tag: etcd has its own versions, and its manifest is written with the others.
func (n nodeSeen) arrived(to string) bool {
	for component, tag := range n.manifests {
		if component != "etcd" && tag != to {
			return false
		}
	}
	return !n.broken && n.kubelet == to && (n.manifests == nil || len(n.manifests) == len(kube.Components))
}

// begun reports whether an interrupted run cordoned or changed the node.
func (n nodeSeen) begun(to string) bool {
	return n.cordoned != "" || n.changed(to)
}

// changed reports whether an earlier run started replacing the node's components, which
// may explain its current faults. A cordon alone does not count.
func (n nodeSeen) changed(to string) bool {
	if n.arrived(to) {
		return n.out != nil
	}
	if n.broken || n.manifests != nil && len(n.manifests) < len(kube.Components) || n.kubelet == to {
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
func upgradeOrder(c *inventory.Cluster, nodes map[string]nodeSeen, leader string) []inventory.Host {
	rank := func(h inventory.Host) int {
		switch {
		case nodes[h.Name].begun(c.Spec.Kubernetes.Version):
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
