package sim

import (
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// formerGateway is the address of a bridge whose Node is gone. No Node has its subnet.
const formerGateway = "10.244.255.1"

// gateway is the address of the bridge of the host's current Node.
func (h *Host) gateway() string { return strings.TrimSuffix(daemonIP(h.address), "53") + "1" }

// podCIDRs are the subnets of the host's Node.
func (h *Host) podCIDRs() []string {
	return []string{netip.MustParsePrefix(h.gateway() + "/24").Masked().String()}
}

// podLinks is what `ip -oneline address show to NETWORK` prints of the pod network.
func (h *Host) podLinks(network string) string {
	if h.Bridge == "" || !strings.Contains(network, "/") {
		return ""
	}
	address := formerGateway
	if h.Bridge == h.w.nodeUID(h.name) {
		address = h.gateway()
	}
	if strings.Contains(network, ":") {
		return h.ipv6Bridge(address)
	}
	return "5: cni0    inet " + address + "/24 scope global cni0\n"
}

// DetachPods answers podnetwork.DetachPodsCommand. The pods that a kubelet restarts get a new bridge at once.
func (h *Host) DetachPods([]string) ([]byte, error) {
	if h.Bridge = ""; h.active("kubelet.service") && h.joinsFlannel() {
		h.Bridge = h.w.nodeUID(h.name)
	}
	return nil, nil
}

// taint gives a master's Node the taints of the kubeadm configuration that marks it.
func (h *Host) taint(node kubeapi.Object) {
	const dir = "/var/lib/ha-install/kubeadm/"
	var init v1beta4.InitConfiguration
	for _, config := range []string{dir + "init.yaml", dir + "column-finish.yaml"} {
		if err := yaml.Unmarshal([]byte(h.document(config, "InitConfiguration")), &init); err != nil {
			h.w.t.Errorf("sim: %s: %s: %v", h.name, config, err)
		}
	}
	var has corev1.Node
	typed(node, &has)
	if init.NodeRegistration.Taints == nil && len(has.Spec.Taints) == 0 {
		node["spec"].(kubeapi.Object)["taints"] = []corev1.Taint{{Key: "node-role.kubernetes.io/control-plane", Effect: corev1.TaintEffectNoSchedule}}
	}
}

// replaceDaemons gives a Node whose DaemonSet pods were all deleted new ones.
func (h *Host) replaceDaemons() {
	if !slices.ContainsFunc(h.w.API.Names("pods"), func(pod string) bool { return strings.HasSuffix(pod, "-daemon-on-"+h.name) }) {
		runDaemons(h.w.API)
	}
}
