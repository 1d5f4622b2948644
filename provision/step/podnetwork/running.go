package podnetwork

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/cilium"
	"github.com/ha-install/ha-install/templates/flannel"
)

// Running says which of ha-install's pod networks a cluster has. It has both during a migration.
type Running struct {
	Flannel *flannel.Backend // nil without flannel
	Cilium  bool
}

// ReadRunning asks for both at once.
func ReadRunning(ctx context.Context, client *kube.Client) (Running, error) {
	r, err := netplugin.ReadRunning(ctx, client)
	return Running(r), err
}

// MigrateCommand moves a cluster from flannel to Cilium, or adds IPv6.
const MigrateCommand = netplugin.MigrateCommand

// Refuse returns an error if installing the plugin would put a second pod network on the nodes.
func (r Running) Refuse(plugin inventory.CNIPlugin) error {
	return netplugin.Running(r).Conflict(plugin).OrNil()
}

// RequireSameNetwork refuses the changes to spec.network.cni that would cut running pods off.
func RequireSameNetwork(ctx context.Context, k *node.Kit, client *kube.Client) error {
	cni := k.Cluster.Spec.Network.CNI
	if !cni.Managed() {
		return nil
	}
	running, err := ReadRunning(ctx, client)
	if err != nil {
		return err
	}
	if err := running.Refuse(cni.Plugin); err != nil {
		return phase.Final(err)
	}
	if cni.Plugin == inventory.CNIFlannel {
		return phase.Final(netplugin.FlannelPortConflict(running.Flannel, cni.OverlayPort()).OrNil())
	}
	return RequireSameCilium(ctx, k, client, running)
}

// RequireSameCilium compares the inventory with the cluster's Cilium, which may also be an addon or the user's release.
func RequireSameCilium(ctx context.Context, k *node.Kit, client *kube.Client, running Running) error {
	chart, err := k.NetworkChart(ctx)
	if err != nil {
		return phase.Final(err)
	}
	config, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, cilium.ConfigMap, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err) && running == Running{}:
		return requireNoNetwork(ctx, client)
	case apierrors.IsNotFound(err):
		return nil
	case err != nil:
		return err
	}
	agent, err := client.Daemons(ctx, metav1.NamespaceSystem, cilium.DaemonSet)
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	differ := append(ciliumChanges(config.Data, k.Cluster.Spec.Network.CNI), skippedMinor(agent.Image, chart.Version)...)
	return phase.Final(netplugin.CiliumConflict(differ).OrNil())
}

// ciliumChanges lists the settings in which all agents must agree at every moment.
func ciliumChanges(config map[string]string, cni inventory.CNI) (differ []string) {
	value := func(name, usual string) string {
		own, _ := cni.Cilium.Values[name].(string)
		return cmp.Or(own, usual)
	}
	usualPort := "8472"
	if config["tunnel-protocol"] == "geneve" {
		usualPort = "6081"
	}
	for _, s := range []struct{ field, is, wanted string }{
		{"port", cmp.Or(config["tunnel-port"], usualPort), strconv.Itoa(cni.OverlayPort())},
		{"cilium.kubeProxyReplacement", cmp.Or(config["kube-proxy-replacement"], "false"), strconv.FormatBool(cni.WithoutKubeProxy())},
		{"cilium.values.ipam.mode", config["ipam"], "kubernetes"},
		{"cilium.values.routingMode", cmp.Or(config["routing-mode"], "tunnel"), value("routingMode", "tunnel")},
		{"cilium.values.tunnelProtocol", cmp.Or(config["tunnel-protocol"], "vxlan"), value("tunnelProtocol", "vxlan")},
	} {
		if s.is != s.wanted {
			differ = append(differ, fmt.Sprintf("spec.network.cni.%s: the cluster has %s, the inventory wants %s", s.field, s.is, s.wanted))
		}
	}
	return differ
}

// skippedMinor follows Cilium's rule of one minor at a time. An image of the user's may have any tag.
func skippedMinor(image, wanted string) []string {
	name, _, _ := strings.Cut(image, "@")
	is, unknown := version.ParseGeneric(name[strings.LastIndex(name, ":")+1:])
	to, err := version.ParseGeneric(wanted)
	if unknown != nil || err != nil || to.Minor() == is.Minor() || to.Minor() == is.Minor()+1 {
		return nil
	}
	return []string{fmt.Sprintf("spec.network.cni.cilium.version: the cluster has %s, and %s is not of that minor or the next", is, to)}
}

// requireNoNetwork relies on a Node being ready only with a pod network.
func requireNoNetwork(ctx context.Context, client *kube.Client) error {
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil || !slices.ContainsFunc(nodes.Items, func(n corev1.Node) bool { return kube.NodeState(&n) == "Ready" }) {
		return err
	}
	return phase.Final(&failure.ConflictError{
		What: "the cluster has a pod network of yours, the inventory wants Cilium", Why: "ha-install can move a cluster only from its own flannel",
		Run: "set spec.network.cni back",
	})
}
