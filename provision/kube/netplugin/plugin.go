// Package netplugin has what differs between the pod networks that ha-install installs, one file for each.
package netplugin

import (
	"cmp"
	"context"
	_ "embed"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// Plugin is a pod network.
type Plugin interface {
	Traits() Traits
	// SetUp checks that pods can start on the named Nodes.
	SetUp(ctx context.Context, client *kube.Client, nodes []string) error
	// Addresses lists a host's addresses in a pod network, as "ip -oneline address show" does.
	Addresses(ctx context.Context, h host.Reader, cidr string) ([]byte, error)
	// DetachCommand has the kubelet restart the pods with these addresses in place, and give them new ones.
	DetachCommand(addresses []string) []string
}

// Traits are the facts about a plugin. All are empty for a pod network of the user's.
type Traits struct {
	Name    string               // as texts write it
	Agent   types.NamespacedName // its DaemonSet
	Release string               // of Helm, in the agent's namespace; "" if it has no chart
	// Operator names a Deployment beside the agent, whose pods have that label "name". It may be "".
	Operator string
	// KeepsState means that it keeps objects for each pod, and must restart when a restore takes them back.
	KeepsState bool
	// Annotation is one that the agent gives its Node when it starts, and that other nodes need. It may be "".
	Annotation string

	ConfigFile string // for containerd
	// ConfiguresLate means that the agent writes ConfigFile. containerd would use any other file until then.
	ConfiguresLate bool
	Tunnel         string // its VXLAN link
	// Addresses lists those of the agent on links that begin with AgentLinks, and those of pods on PodLink.
	AgentLinks, PodLink string
	TCPPorts            []int  // between nodes, beside the tunnel's UDP port
	MinKernel           string // "" for any
}

// Shadows reports whether containerd on a new node would use another file in place of the plugin's.
func (t Traits) Shadows(file string) bool { return t.ConfiguresLate || file < t.ConfigFile }

// Of returns the inventory's plugin.
func Of(c *inventory.Cluster) Plugin {
	switch cni := c.Spec.Network.CNI; {
	case !cni.Managed():
		return foreign{}
	case cni.Plugin == inventory.CNICilium:
		return Cilium{}
	}
	return Flannel{}
}

// AgentOf returns the DaemonSet to restart for new CAs or another endpoint. A flannel that ha-install
// once installed may still run under an inventory that names none.
func AgentOf(c *inventory.Cluster) types.NamespacedName {
	return cmp.Or(Of(c).Traits().Agent, Flannel{}.Traits().Agent)
}

// foreign is a pod network of the user's, which looks after itself.
type foreign struct{}

func (foreign) Traits() Traits                                                 { return Traits{} }
func (foreign) SetUp(context.Context, *kube.Client, []string) error            { return nil }
func (foreign) Addresses(context.Context, host.Reader, string) ([]byte, error) { return nil, nil }
func (foreign) DetachCommand([]string) []string                                { return nil }

// DropRulesFunctions defines the shell functions that delete the firewall rules of a pod network.
var DropRulesFunctions = shell.Script(scripts, "netplugin/drop_rules.sh", nil)
