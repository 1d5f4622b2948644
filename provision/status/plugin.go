package status

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/internal/netplugin"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/podnetwork"
)

// withNetwork returns the inventory's addons, after the pod network's release if it has one.
func withNetwork(c *inventory.Cluster) []inventory.Addon {
	if name := netplugin.Of(c).Traits().Release; name != "" {
		return append([]inventory.Addon{{Name: name}}, c.Spec.Addons...)
	}
	return c.Spec.Addons
}

// checkPlugin returns what is wrong with the agents of a pod network's chart, or nil. Lookups do not show
// that: running pods work on without an agent, but no new pod starts.
func checkPlugin(ctx context.Context, c *inventory.Cluster, client *kube.Client) *Cause {
	plugin := netplugin.Of(c)
	t := plugin.Traits()
	if t.Release == "" {
		return checkFamilies(ctx, c, client)
	}
	var unready, unread error
	var asked sync.WaitGroup
	asked.Go(func() { unready = plugin.SetUp(ctx, client, inventory.HostNames(c.Nodes())) })
	asked.Go(func() { _, unread = client.Daemons(ctx, t.Agent.Namespace, t.Agent.Name) })
	running, err := podnetwork.ReadRunning(ctx, client)
	asked.Wait()
	cause := func(text string) Cause { return Cause{Kind: "pod-network", Component: t.Agent.Name, Text: text} }
	switch failed := cmp.Or(err, unread, unready); {
	case running.Flannel != nil && !running.Cilium: // the gatekeeper reports a move that has begun
		return new(cause("the cluster has not finished its move from flannel to " + t.Name).fixedBy(podnetwork.MigrateCommand))
	case failed == nil, running.Flannel != nil:
		return nil
	case apierrors.IsNotFound(failed):
		return new(cause("the DaemonSet of " + t.Name + " is missing").fixedBy(applyCommand))
	case ctx.Err() != nil, err != nil, unread != nil:
		return new(cause(t.Name+" was not checked: "+statusText(failed)).shownBy("ha-install status --timeout 30s INVENTORY", "A slow link or a busy host needs more time."))
	}
	logs := fmt.Sprintf("kubectl -n %s logs daemonset/%s --all-pods --all-containers --tail 10", t.Agent.Namespace, t.Agent.Name)
	return new(cause(diagnose.Printable(unready.Error())).shownBy(logs, "No new pod starts there. If you have changed its values, set them back and run "+applyCommand+"."))
}

// checkFamilies returns why pods lack the inventory's IPv6, or nil. If it cannot be read, the lookups
// still report that they lack it.
func checkFamilies(ctx context.Context, c *inventory.Cluster, client *kube.Client) *Cause {
	if lacks, _ := podnetwork.LacksIPv6(ctx, c, client); !lacks {
		return nil
	}
	return new(Cause{Kind: "pod-network", Text: "the inventory has IPv6 networks, but not all nodes have them yet"}.fixedBy(podnetwork.MigrateCommand))
}
