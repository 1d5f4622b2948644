package podnetwork

import (
	"context"
	_ "embed"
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
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates/flannel"
)

// A Node that registers again gets a new subnet, and loses the annotations that tell the other nodes
// how to reach it. flannel reads and writes both only when it starts, and never changes the bridge.

//go:embed detach_pods.sh
var detachPodsScript string

// DetachPodsCommand removes a bridge with a former subnet, and has the kubelet restart the pods on it.
func DetachPodsCommand() []string {
	return []string{"sh", "-c", detachPodsScript, "ha-install-detach-pods"}
}

const (
	bridgeName        = "cni0"
	subnetFile        = "/run/flannel/subnet.env"
	flannelAnnotation = "flannel.alpha.coreos.com/kube-subnet-manager"
	flannelTimeout    = 2 * time.Minute
)

// Links are a host's addresses in the pod network, by interface. They are empty unless the plugin
// is flannel: other plugins look after their own.
type Links map[string]netip.Addr

// ReadLinks asks a host, in one command.
func ReadLinks(ctx context.Context, c *inventory.Cluster, h host.Reader) (Links, error) {
	if c.Spec.Network.CNI.Plugin != inventory.CNIFlannel {
		return nil, nil
	}
	network, _, _ := strings.Cut(c.Spec.Network.PodCIDR, ",")
	out, err := h.Query(ctx, "ip", "-oneline", "address", "show", "to", strings.TrimSpace(network))
	if err == nil && c.Spec.Network.DualStack() { // a Node gets its two subnets independently
		var more []byte
		more, err = h.Query(ctx, "ip", "-oneline", "address", "show", "to", c.Spec.Network.IPv6.PodCIDR)
		out = slices.Concat(out, more)
	}
	return parseLinks(string(out)), err
}

// parseLinks reads lines like "5: cni0    inet 10.244.1.1/24 brd ...".
func parseLinks(out string) Links {
	links := Links{}
	for line := range strings.Lines(out) {
		f := strings.Fields(line)
		if len(f) < 4 || f[1] != bridgeName && !strings.HasPrefix(f[1], "flannel") {
			continue
		}
		if address, err := netip.ParsePrefix(f[3]); err == nil {
			links.add(f[1], address.Addr())
		}
	}
	return links
}

// add appends an IPv6 address to the name: a bridge keeps its former ones beside a new one.
func (l Links) add(name string, address netip.Addr) {
	if address.Is6() {
		name += " " + address.String()
	}
	l[name] = address
}

// staleness says which parts of a host's pod network belong to a former Node.
type staleness struct{ flannel, bridge bool }

// Stale reports whether the links belong to a former Node. n is nil if the host has no Node.
func (l Links) Stale(n *corev1.Node) bool { return l.staleness(n) != staleness{} }

func (l Links) staleness(n *corev1.Node) (is staleness) {
	if n == nil {
		n = &corev1.Node{}
	}
	is.flannel = len(l) > 0 && n.Annotations[flannelAnnotation] == ""
	for name, address := range l {
		if slices.ContainsFunc(n.Spec.PodCIDRs, func(cidr string) bool {
			subnet, err := netip.ParsePrefix(cidr)
			return err == nil && subnet.Contains(address)
		}) {
			continue
		}
		if link, _, _ := strings.Cut(name, " "); link == bridgeName {
			is.bridge = true
		} else {
			is.flannel = true
		}
	}
	return is
}

// Repair connects a Node that registered again to the pod network. The Node must be about to exist.
func Repair(s *session.Session, ih inventory.Host) phase.Phase {
	r := networkRepair{s, ih.Name}
	return phase.Phase{
		Name: "repair-network", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			is, err := r.read(ctx)
			return is == staleness{}, err
		},
		Do: r.do,
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			is, err := r.read(ctx)
			return is.explain(), err
		},
	}
}

type networkRepair struct {
	*session.Session
	node string
}

func (r networkRepair) read(ctx context.Context) (staleness, error) {
	h, err := r.Host(r.node)
	if err != nil {
		return staleness{}, err
	}
	links, err := ReadLinks(ctx, r.Cluster, h)
	if err != nil || len(links) == 0 {
		return staleness{}, err
	}
	// flannel writes this file after the annotations, and the bridge is made from it.
	settings, err := h.ReadFile(ctx, subnetFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return staleness{}, err
	}
	for line := range strings.Lines(string(settings)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		if subnet, err := netip.ParsePrefix(value); err == nil && (key == "FLANNEL_SUBNET" || key == "FLANNEL_IPV6_SUBNET") {
			links.add(subnetFile, subnet.Addr())
		}
	}
	client, err := r.AnyAPI(ctx)
	if err != nil {
		return staleness{}, err
	}
	n, err := client.CoreV1().Nodes().Get(ctx, r.node, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return links.staleness(nil), nil
	}
	return links.staleness(n), err
}

// do renews flannel first. Until it has the new subnet, the next pod would get the old bridge back.
func (r networkRepair) do(ctx context.Context) error {
	is, err := r.read(ctx)
	if err != nil {
		return err
	}
	if is.flannel {
		if is, err = r.restartFlannel(ctx); err != nil {
			return err
		}
	}
	h, err := r.Host(r.node)
	if err != nil || !is.bridge {
		return err
	}
	phase.Tell(ctx, r.node+" has a new pod subnet, so its pods restart with new addresses")
	return system.RunAll(ctx, h, DetachPodsCommand())
}

func (r networkRepair) restartFlannel(ctx context.Context) (is staleness, _ error) {
	client, err := r.AnyAPI(ctx)
	if err == nil {
		err = DeleteDaemonPods(ctx, client, r.node, flannel.Namespace, flannel.DaemonSet)
	}
	if err != nil {
		return is, err
	}
	ctx, cancel := context.WithTimeout(ctx, flannelTimeout)
	defer cancel()
	err = awaitPods(ctx, r.Session, "flannel on "+r.node, func(ctx context.Context) (err error) {
		if is, err = r.read(ctx); err == nil && is.flannel {
			err = errors.New("flannel has not set up the pod network of " + r.node)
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

func (is staleness) explain() (changes []phase.Change) {
	if is.flannel {
		changes = append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "flannel", Text: "takes the Node's subnet, and announces it to the other nodes"})
	}
	if is.bridge {
		changes = append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "the pods on " + bridgeName, Text: "they have addresses of a former subnet; no pod is deleted"})
	}
	return changes
}
