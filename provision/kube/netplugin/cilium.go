package netplugin

import (
	"context"
	"embed"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/cilium"
)

//go:embed *.sh
var scripts embed.FS

// Cilium is the pod network of that name.
type Cilium struct{}

var (
	ciliumAddresses = shell.Script(scripts, "netplugin/cilium_addresses.sh", nil)
	ciliumDetach    = shell.Script(scripts, "netplugin/cilium_detach.sh", nil)
	ciliumRemove    = shell.Script(scripts, "netplugin/cilium_remove.sh", shell.Values{"DROP_RULES": DropRulesFunctions})
)

// CiliumRunDir shows that Cilium's agent has started on a host since its boot.
const CiliumRunDir = "/run/cilium"

func (Cilium) Traits() Traits {
	const healthPort = 4240
	return Traits{
		Name: "Cilium", Agent: types.NamespacedName{Namespace: metav1.NamespaceSystem, Name: cilium.DaemonSet},
		Release: cilium.Release, Operator: cilium.Operator, KeepsState: true,
		ConfigFile: templates.CNIConfigDir + "/05-cilium.conflist", ConfiguresLate: true,
		Tunnel: "cilium_vxlan", AgentLinks: "cilium_host", PodLink: "lxc", TCPPorts: []int{healthPort}, MinKernel: "5.10",
	}
}

// SetUp passes while Cilium is missing or runs beside flannel, so that a restore or a removal can finish.
func (c Cilium) SetUp(ctx context.Context, client *kube.Client, nodes []string) error {
	unready := client.DaemonsReady(ctx, cilium.DaemonSet, nodes)
	if unready == nil {
		return nil
	}
	set, err := client.AppsV1().DaemonSets(metav1.NamespaceSystem).Get(ctx, cilium.DaemonSet, metav1.GetOptions{})
	if err == nil && set.Spec.Template.Spec.NodeSelector[cilium.MovedLabel] != "" {
		return nil
	}
	return unready
}

func (c Cilium) Addresses(ctx context.Context, h host.Reader, cidr string) ([]byte, error) {
	return h.Query(ctx, c.AddressesCommand(cidr)...)
}

// AddressesCommand is what Addresses runs.
func (Cilium) AddressesCommand(cidr string) []string {
	return []string{"sh", "-c", ciliumAddresses, "ha-install-pod-addresses", cidr}
}

func (Cilium) DetachCommand(addresses []string) []string {
	return append([]string{"sh", "-c", ciliumDetach, "ha-install-detach-pods"}, addresses...)
}

// RemoveCommand takes Cilium off a host. Its agent must have stopped.
func (Cilium) RemoveCommand() []string {
	return []string{"sh", "-c", ciliumRemove, "ha-install-remove-cilium"}
}
