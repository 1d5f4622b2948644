package netplugin

import (
	"context"
	_ "embed"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/flannel"
)

// Flannel is the default pod network.
type Flannel struct{}

// FlannelSubnetFile is written when flannel starts. Without it, pods can leave flannel, but none can join it.
const FlannelSubnetFile = "/run/flannel/subnet.env"

var (
	flannelDetach = shell.Script(scripts, "netplugin/flannel_detach.sh", nil)
	flannelRemove = shell.Script(scripts, "netplugin/flannel_remove.sh", shell.Values{"DROP_RULES": DropRulesFunctions})
)

func (Flannel) Traits() Traits {
	return Traits{
		Name: "flannel", Agent: types.NamespacedName{Namespace: flannel.Namespace, Name: flannel.DaemonSet},
		Annotation: "flannel.alpha.coreos.com/kube-subnet-manager",
		ConfigFile: templates.FlannelConflistPath, Tunnel: "flannel.1", AgentLinks: "flannel", PodLink: "cni0",
	}
}

func (Flannel) SetUp(ctx context.Context, client *kube.Client, nodes []string) error {
	return client.FlannelRuns(ctx, nodes...)
}

func (Flannel) Addresses(ctx context.Context, h host.Reader, cidr string) ([]byte, error) {
	return h.Query(ctx, "ip", "-oneline", "address", "show", "to", cidr)
}

// DetachCommand takes all pods, because it removes their bridge.
func (Flannel) DetachCommand([]string) []string {
	return []string{"sh", "-c", flannelDetach, "ha-install-detach-pods"}
}

// RemoveCommand takes flannel off a host that stays a Node. Its agent must have stopped.
func (Flannel) RemoveCommand() []string {
	return []string{"sh", "-c", flannelRemove, "ha-install-remove-flannel"}
}
