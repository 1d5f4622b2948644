// Package cilium has the values that ha-install gives Cilium's Helm chart, and the names of what that chart makes.
package cilium

import (
	"github.com/ha-install/ha-install/inventory"
)

// The release and its objects, all in kube-system.
const (
	Release   = "cilium"
	DaemonSet = "cilium"
	Operator  = "cilium-operator"
	ConfigMap = "cilium-config"
)

// MovedLabel marks the Nodes that have left flannel, while other Nodes still use it.
const MovedLabel = "ha-install.io/cilium"

type object = map[string]any

// Values returns the values that lie beneath those of the inventory.
func Values(c *inventory.Cluster) map[string]any {
	network := c.Spec.Network
	values := object{
		// Nothing serves the Service kubernetes without kube-proxy, and with it, it may lead to a dead master.
		"k8sServiceHost": c.Spec.Endpoint.Host, "k8sServicePort": c.Spec.Endpoint.Port,
		"kubeProxyReplacement": network.CNI.WithoutKubeProxy(),
		"tunnelPort":           network.CNI.OverlayPort(),
		"ipam":                 object{"mode": "kubernetes"},
		"ipv6":                 object{"enabled": network.DualStack()},
		// Traffic to these networks keeps its source, also if it leaves through flannel.
		"ipv4NativeRoutingCIDR": network.PodCIDR, "ipv6NativeRoutingCIDR": network.IPv6.PodCIDR,
		// Pods ask the DNS server of their own node, so that another node's failure costs no lookup.
		"loadBalancer": object{"serviceTopology": true},
		// The hosts' archives have one platform, and so another digest. ha-install verifies it when it downloads.
		"image": object{"useDigest": false},
		"operator": object{
			"image": object{"useDigest": false}, "rollOutPods": true, "replicas": min(2, len(c.ControlPlanes())),
			// Old and new pod cannot share a node.
			"updateStrategy": object{"rollingUpdate": object{"maxUnavailable": 1}},
		},
		// Changed values restart the agents, and bad ones stop at the first few nodes.
		"rollOutCiliumPods": true,
		"updateStrategy":    object{"rollingUpdate": object{"maxUnavailable": "10%"}},
		"minReadySeconds":   20, // an agent is ready before it has compiled and loaded its programs
		"cni":               cni(network.CNI),
		// The agent's image has an Envoy, which it starts when a policy needs one.
		"envoy": object{"enabled": false},
		// Nothing would renew the certificates that the chart draws for it.
		"hubble": object{"enabled": false},
	}
	if network.CNI.NetworkPolicy == inventory.NetworkPolicyIgnore {
		values["policyEnforcementMode"] = "never"
	}
	return values
}

func cni(c inventory.CNI) object {
	values := object{"exclusive": false} // the files of Multus or Istio are not ours to rename
	if !c.WithoutKubeProxy() {
		values["chainingMode"] = "portmap" // or hostPort would do nothing
	}
	return values
}

// BesideFlannel returns the values that lie above the inventory's while Nodes move.
//
// Cilium knows only the Nodes on which it runs. It leaves packets for the others to the kernel, which
// has flannel's routes. So each Node keeps its subnet.
func BesideFlannel() map[string]any {
	return object{
		"nodeSelector":          object{MovedLabel: "true"},
		"policyEnforcementMode": "never", // it takes flannel's pods for strangers
		"bpf":                   object{"hostLegacyRouting": true},
		"cni":                   object{"exclusive": false},
		"operator":              object{"setNodeTaints": false, "unmanagedPodWatcher": object{"restart": false}},
		// Otherwise all agents compile their programs again at the moment that flannel's links are deleted.
		"devices": []string{"!flannel+"}, "forceDeviceDetection": true,
	}
}
