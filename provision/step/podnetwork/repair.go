package podnetwork

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/flannel"
)

// A Node that registers again gets a new subnet, and loses the annotations that tell the other nodes
// how to reach it. An agent reads and writes both only when it starts, and never changes a pod's address.

// DetachPodsCommand removes a bridge with a former subnet, and has the kubelet restart the pods on it.
func DetachPodsCommand() []string { return netplugin.Flannel{}.DetachCommand(nil) }

const agentTimeout = 2 * time.Minute

// Links are a host's addresses in the pod network. They are empty for a pod network of the user's.
type Links struct {
	agent, pods []netip.Addr
	annotation  string // that the agent has given its Node
}

// ReadLinks asks a host, in one command for each family. A Node gets its two subnets independently.
func ReadLinks(ctx context.Context, c *inventory.Cluster, h host.Reader) (Links, error) {
	plugin := netplugin.Of(c)
	var all []byte
	for _, stack := range c.Spec.Network.Stacks() {
		out, err := plugin.Addresses(ctx, h, stack.PodCIDR)
		if err != nil {
			return Links{}, err
		}
		all = append(all, out...)
	}
	return parseLinks(string(all), plugin.Traits()), nil
}

// parseLinks reads lines like "5: cni0    inet 10.244.1.1/24 brd ...".
func parseLinks(out string, t netplugin.Traits) Links {
	links := Links{annotation: t.Annotation}
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) < 4 {
			continue
		}
		switch address, err := netip.ParsePrefix(f[3]); {
		case err != nil:
		case f[1] == t.PodLink:
			links.pods = append(links.pods, address.Addr())
		case strings.HasPrefix(f[1], t.AgentLinks):
			links.agent = append(links.agent, address.Addr())
		}
	}
	return links
}

func (l Links) empty() bool { return len(l.agent)+len(l.pods) == 0 }

// staleness says which parts of a host's pod network belong to a former Node.
type staleness struct {
	agent bool
	pods  []string // their addresses
}

func (is staleness) any() bool { return is.agent || len(is.pods) > 0 }

// Stale reports whether the links belong to a former Node. n is nil if the host has no Node.
func (l Links) Stale(n *corev1.Node) bool { return l.staleness(n).any() }

func (l Links) staleness(n *corev1.Node) (is staleness) {
	if n == nil {
		n = &corev1.Node{}
	}
	// The Node of a backup from before IPv6 was added. No restart of its flannel would remove those addresses.
	onlyIPv4 := n.Annotations[l.annotation] != "" && n.Annotations[flannel.AnnouncedIPv6] == ""
	former := func(address netip.Addr) bool {
		if onlyIPv4 && address.Is6() {
			return false
		}
		return !slices.ContainsFunc(n.Spec.PodCIDRs, func(cidr string) bool {
			subnet, err := netip.ParsePrefix(cidr)
			return err == nil && subnet.Contains(address)
		})
	}
	is.agent = !l.empty() && l.annotation != "" && n.Annotations[l.annotation] == "" || slices.ContainsFunc(l.agent, former)
	for _, address := range l.pods {
		if former(address) {
			is.pods = append(is.pods, address.String())
		}
	}
	return is
}

// Repair connects a Node that registered again to the pod network. The Node must be about to exist.
func Repair(s *session.Session, ih inventory.Host) phase.Phase {
	r := networkRepair{s, ih.Name, netplugin.Of(s.Cluster)}
	return phase.With(phase.Phase{Name: "repair-network", Host: ih.Name}, phase.Work[staleness]{
		Read: r.read, Do: r.do,
		Done: func(is staleness) bool { return !is.any() },
		Explain: func(_ context.Context, is staleness) ([]phase.Change, error) {
			return is.explain(r.plugin.Traits()), nil
		},
	})
}

type networkRepair struct {
	*session.Session
	node   string
	plugin netplugin.Plugin
}

func (r networkRepair) read(ctx context.Context) (staleness, error) {
	h := r.On(r.node)
	links, err := ReadLinks(ctx, r.Cluster, h)
	if err != nil || links.empty() {
		return staleness{}, err
	}
	// flannel writes this file after the annotations, and the bridge is made from it.
	settings, err := h.ReadFile(ctx, netplugin.FlannelSubnetFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return staleness{}, err
	}
	for line := range strings.Lines(string(settings)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if subnet, err := netip.ParsePrefix(value); err == nil && (key == "FLANNEL_SUBNET" || key == "FLANNEL_IPV6_SUBNET") {
			links.agent = append(links.agent, subnet.Addr())
		}
	}
	n, err := session.FetchNode(ctx, r.Session, r.node)
	if apierrors.IsNotFound(err) {
		return links.staleness(nil), nil
	}
	return links.staleness(n), err
}

// do renews the agent first. Until it has the new subnet, the next pod would get an old address again.
func (r networkRepair) do(ctx context.Context, is staleness) (err error) {
	if is.agent {
		if is, err = session.FromAPI(r.Session, r.restartAgent)(ctx); err != nil {
			return err
		}
	}
	if len(is.pods) == 0 {
		return nil
	}
	phase.Tell(ctx, r.node+" has a new pod subnet, so its pods restart with new addresses")
	return system.RunAll(ctx, r.On(r.node), r.plugin.DetachCommand(is.pods))
}

func (r networkRepair) restartAgent(ctx context.Context, client *kube.Client) (is staleness, _ error) {
	t := r.plugin.Traits()
	err := DeleteDaemonPods(ctx, client, r.node, t.Agent.Namespace, t.Agent.Name)
	if err != nil {
		return is, err
	}
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	err = awaitPods(ctx, r.Session, t.Name+" on "+r.node, func(ctx context.Context) (err error) {
		if is, err = r.read(ctx); err == nil && is.agent {
			err = errors.New(t.Name + " has not set up the pod network of " + r.node)
		}
		return err
	})
	return is, err
}

// DeleteDaemonPods deletes the pods that the named DaemonSets have on one Node.
func DeleteDaemonPods(ctx context.Context, client *kube.Client, node, namespace string, daemonSets ...string) error {
	pods := client.CoreV1().Pods(namespace)
	list, err := pods.List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + node})
	if err != nil {
		return err
	}
	for _, pod := range list.Items {
		owner := metav1.GetControllerOf(&pod)
		if owner == nil || owner.Kind != "DaemonSet" || !slices.Contains(daemonSets, owner.Name) || pod.DeletionTimestamp != nil {
			continue
		}
		if err := pods.Delete(ctx, pod.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

func (is staleness) explain(t netplugin.Traits) (changes []phase.Change) {
	if is.agent {
		changes = append(changes, phase.Change{Kind: phase.ChangeRestart, Name: t.Name, Text: "takes the Node's subnet, and announces it to the other nodes"})
	}
	if len(is.pods) > 0 {
		changes = append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "the pods on " + t.PodLink, Text: "they have addresses of a former subnet; no pod is deleted"})
	}
	return changes
}
