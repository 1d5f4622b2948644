package network

import (
	"context"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/cilium"
	"github.com/ha-install/ha-install/templates/flannel"
)

var ciliumTraits, flannelTraits = netplugin.Cilium{}.Traits(), netplugin.Flannel{}.Traits()

// nodeState is how far a node has come.
type nodeState struct {
	labelled bool // for Cilium's agent
	inTurn   bool // cordoned by us, or its workloads have not been waited for
	// These exist on its host.
	ciliumConfig, bridge, subnetFile bool
	otherConfigs                     []string // that containerd prefers to flannel's
}

// onCilium does not ask for the label, which a restore may have taken away.
func (n nodeState) onCilium() bool { return n.ciliumConfig && !n.bridge }

func (n nodeState) onFlannel() bool { return n.subnetFile && !n.labelled && !n.ciliumConfig }

// arrived reports whether the survey found the node with the inventory's pod network.
func (m *move) arrived(ih inventory.Host) bool {
	if m.forward() {
		return m.nodes[ih.Name].onCilium()
	}
	return m.nodes[ih.Name].onFlannel()
}

func (m *move) survey(ctx context.Context) error {
	if err := m.FindStartingPoint(ctx); err != nil {
		return err
	}
	if err := m.requireWholeCluster(); err != nil {
		return err
	}
	if err := m.requireEndpointName(ctx); err != nil {
		return err
	}
	client, err := m.AnyAPI(ctx)
	if err != nil {
		return err
	}
	if m.running, err = podnetwork.ReadRunning(ctx, client); err != nil {
		return err
	}
	if m.ipv6, err = m.surveyFamilies(ctx, client); err != nil || m.ipv6 != nil {
		return err
	}
	if m.finished() {
		return podnetwork.RequireSameNetwork(ctx, m.Kit, client)
	}
	_, err = client.Daemons(ctx, flannel.Namespace, flannel.DaemonSet)
	if m.flannelRuns = err == nil; ignoreNotFound(err) != nil {
		return err
	}
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	if err := m.readNodes(ctx, list.Items); err != nil {
		return err
	}
	m.due = m.order()
	return m.refusals(ctx, client, list.Items)
}

// order begins with the workers, so that the API servers reach their webhooks as before until Cilium has
// proven itself. A node whose turn was interrupted goes first: no other turn passes its gate before.
func (m *move) order() []inventory.Host {
	all := slices.Concat(m.Cluster.Workers(), m.Cluster.ControlPlanes())
	if !m.forward() {
		slices.Reverse(all)
	}
	var interrupted, waiting []inventory.Host
	for _, ih := range all {
		if m.nodes[ih.Name].inTurn {
			interrupted = append(interrupted, ih)
		} else if !m.arrived(ih) {
			waiting = append(waiting, ih)
		}
	}
	return append(interrupted, waiting...)
}

func (m *move) readNodes(ctx context.Context, nodes []corev1.Node) (err error) {
	m.nodes, err = session.Gather(ctx, m.Session, m.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, h host.Host) (nodeState, error) {
		is, err := readHost(ctx, h)
		if i := slices.IndexFunc(nodes, func(n corev1.Node) bool { return n.Name == ih.Name }); i >= 0 {
			is.labelled = nodes[i].Labels[cilium.MovedLabel] != ""
			is.inTurn = nodes[i].Annotations[kube.CordonedBy] == verb || m.running.Cilium && nodes[i].Annotations[cordon.Evicted] != ""
		}
		return is, err
	})
	return err
}

func readHost(ctx context.Context, h host.Reader) (is nodeState, _ error) {
	bridge := "/sys/class/net/" + flannelTraits.PodLink
	seen, err := h.Stat(ctx, bridge, netplugin.FlannelSubnetFile)
	if err != nil {
		return is, err
	}
	_, is.bridge = seen[bridge]
	_, is.subnetFile = seen[netplugin.FlannelSubnetFile]
	entries, err := h.Query(ctx, "sh", "-c", hostfiles.EntriesScript, "sh", templates.CNIConfigDir)
	for file := range strings.SplitSeq(string(entries), "\n") {
		if file == ciliumTraits.ConfigFile {
			is.ciliumConfig = true
		} else if flannelTraits.Shadows(file) && slices.Contains([]string{".conf", ".conflist", ".json"}, path.Ext(file)) {
			is.otherConfigs = append(is.otherConfigs, file)
		}
	}
	return is, err
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
