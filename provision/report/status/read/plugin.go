package read

import (
	"cmp"
	"context"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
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
func checkPlugin(ctx context.Context, c *inventory.Cluster, client *kube.Client, restarts *podRestarts) *facts.Cause {
	plugin := netplugin.Of(c)
	t := plugin.Traits()
	if t.Release == "" {
		return cmp.Or(checkFamilies(ctx, c, client), checkFlannel(ctx, c, client, restarts))
	}
	var unready, unread error
	var asked sync.WaitGroup
	asked.Go(func() { unready = plugin.SetUp(ctx, client, inventory.HostNames(c.Nodes())) })
	asked.Go(func() { _, unread = client.Daemons(ctx, t.Agent.Namespace, t.Agent.Name) })
	asked.Go(func() {
		agents, _ := client.PodsByNode(ctx, map[string]string{"k8s-app": t.Agent.Name}) // the other requests report an API that fails
		for _, p := range agents {
			restarts.note(t.Name, p)
		}
	})
	running, err := podnetwork.ReadRunning(ctx, client)
	asked.Wait()
	cause := func(text string) facts.Cause {
		return facts.Cause{Kind: "pod-network", Component: t.Agent.Name, Text: text}
	}
	switch failed := cmp.Or(err, unread, unready); {
	case running.Flannel != nil && !running.Cilium: // the gatekeeper reports a move that has begun
		return new(cause("the cluster has not finished its move from flannel to " + t.Name).FixedBy(facts.Network))
	case failed == nil, running.Flannel != nil:
		return nil
	case apierrors.IsNotFound(failed):
		return new(cause("the DaemonSet of " + t.Name + " is missing").FixedBy(facts.Apply))
	case ctx.Err() != nil, err != nil, unread != nil:
		return new(cause(t.Name + " was not checked: " + facts.StatusText(failed)).NeedingTime())
	}
	logs := advice.New("kubectl -n %s logs daemonset/%s --all-pods --all-containers --tail 10", t.Agent.Namespace, t.Agent.Name)
	note := advice.Say("No new pod starts there. If you have changed its values, set them back and run ").Run(facts.Apply).Say(".")
	return new(cause(diagnose.Printable(unready.Error())).Running(logs).Advising(note))
}

// checkFamilies returns why pods lack the inventory's IPv6, or nil. If it cannot be read, the lookups
// still report that they lack it.
func checkFamilies(ctx context.Context, c *inventory.Cluster, client *kube.Client) *facts.Cause {
	if lacks, _ := podnetwork.LacksIPv6(ctx, c, client); !lacks {
		return nil
	}
	return new(facts.Cause{Kind: "pod-network", Text: "the inventory has IPv6 networks, but not all nodes have them yet"}.FixedBy(facts.Network))
}

// checkFlannel asks its pods, because lookups pass through the routes that a dead one has left.
func checkFlannel(ctx context.Context, c *inventory.Cluster, client *kube.Client, restarts *podRestarts) *facts.Cause {
	if c.Spec.Network.CNI.Plugin != inventory.CNIFlannel {
		return nil
	}
	agent := netplugin.Of(c).Traits().Agent
	cause := func(text string) facts.Cause {
		return facts.Cause{Kind: "pod-network", Component: agent.Name, Text: text}
	}
	pods, err := client.CoreV1().Pods(agent.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return new(cause("flannel was not checked: " + facts.StatusText(err)).NeedingTime())
	}
	for i := range pods.Items {
		restarts.note("flannel", &pods.Items[i])
	}
	for _, p := range pods.Items {
		if v := kube.JudgePod(&p); v.Obstacle != kube.None && p.DeletionTimestamp == nil {
			return new(cause(p.Spec.NodeName+": flannel does not run, so it learns of no new node, and starts no pod after a boot: "+diagnose.Printable(v.Trouble())).
				ShownBy(advice.New("kubectl -n %s logs %s", agent.Namespace, p.Name), "If its DaemonSet or its ConfigMap was edited, undo that."))
		}
	}
	if len(pods.Items) > 0 {
		return nil
	}
	_, err = client.Daemons(ctx, agent.Namespace, agent.Name)
	if running, _ := podnetwork.ReadRunning(ctx, client); apierrors.IsNotFound(err) && !running.Cilium { // the gatekeeper reports another pod network
		return new(cause("the DaemonSet of flannel is missing").FixedBy(facts.Apply))
	}
	return nil
}

// lacksKubeProxy asks the API, because lookups pass through the rules that its pods have left.
func (a apiState) lacksKubeProxy(ctx context.Context, cni inventory.CNI) bool {
	if len(a.proxies) > 0 || cni.WithoutKubeProxy() {
		return false
	}
	if _, err := a.client.Addon(ctx, kube.KubeProxy); !apierrors.IsNotFound(err) {
		return false
	}
	_, err := a.client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, kube.KubeProxy, metav1.GetOptions{})
	return err == nil
}
