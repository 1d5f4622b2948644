package apply

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/timing"
)

// surveyNodesLimit keeps a broken cluster from delaying preflight for long.
const surveyNodesLimit = 5 * time.Second

// surveyNodes returns the Nodes by name. noteRepairs then notes in k.Facts which nodes need a repair, so that a healthy
// cluster gets no steps for it. If that cannot be read, every node gets the steps, and they look for themselves.
func surveyNodes(ctx context.Context, k *node.Kit) (nodes map[string]*corev1.Node, noteRepairs func()) {
	running, _ := k.SplitByInService(k.Cluster.Nodes())
	nodes, links, err := readNodes(ctx, k, running)
	return nodes, func() { noteNodeRepairs(k, nodes, links, err) }
}

func noteNodeRepairs(k *node.Kit, nodes map[string]*corev1.Node, links map[string]podnetwork.Links, err error) {
	running, _ := k.SplitByInService(k.Cluster.Nodes())
	for _, ih := range running {
		f := k.Facts[ih.Name]
		f.RepairNode = err != nil || node.NeedsRepair(k.Cluster, ih, nodes[ih.Name])
		f.RepairNetwork = err != nil || links[ih.Name].Stale(nodes[ih.Name])
		f.Expels = needsEviction(k.Cluster, ih, nodes[ih.Name]) ||
			err != nil && slices.ContainsFunc(ih.Taints, func(t inventory.Taint) bool { return t.Effect == string(corev1.TaintEffectNoExecute) })
		k.Facts[ih.Name] = f
	}
}

// readNodes asks the API and the hosts at the same time.
func readNodes(ctx context.Context, k *node.Kit, hosts []inventory.Host) (map[string]*corev1.Node, map[string]podnetwork.Links, error) {
	ctx, cancel := timing.WithTimeout(ctx, k.ScaleTimeout(surveyNodesLimit), timing.SurveyTrips)
	defer cancel()
	nodes := map[string]*corev1.Node{}
	var listing errgroup.Group
	listing.Go(func() error {
		all, err := session.FetchNodes(ctx, k.Session)
		for i := range all {
			nodes[all[i].Name] = &all[i]
		}
		return err
	})
	links, err := session.Gather(ctx, k.Session, hosts, func(ctx context.Context, _ inventory.Host, h host.Host) (podnetwork.Links, error) {
		return podnetwork.ReadLinks(phase.Reusing(ctx), k.Cluster, h)
	})
	return nodes, links, cmp.Or(listing.Wait(), err)
}

// repairNetwork follows the joins, when every host has a Node.
func repairNetwork(k *node.Kit) phase.Stage {
	stale := where(k, k.Cluster.Nodes(), func(f node.HostFacts) bool { return f.RepairNetwork })
	return phase.InParallel(stale, func(ih inventory.Host) phase.Phase { return podnetwork.Repair(k.Session, ih) })
}

func needsNode(f node.HostFacts) bool { return f.RepairNode }

func where(k *node.Kit, hosts []inventory.Host, match func(node.HostFacts) bool) []inventory.Host {
	return slices.DeleteFunc(hosts, func(ih inventory.Host) bool { return !match(k.Facts[ih.Name]) })
}
