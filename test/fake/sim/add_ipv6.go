package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// followIPv6 does what kubelets and controllers do while a cluster gains IPv6.
func (w *World) followIPv6(act string) {
	for _, h := range w.sorted() {
		if h.ipv6 == "" || hasCilium(w.API) || !h.keepsFlannel() {
			continue
		}
		spec, _ := w.API.Peek("nodes", "", h.name)["spec"].(kubeapi.Object)
		if subnets, _ := spec["podCIDRs"].([]any); len(subnets) < 2 {
			continue
		}
		n := h.node()
		if h.Bridge != string(n.UID) { // the Node is new, with the former IPv4 subnet
			h.Bridge = string(n.UID)
			w.inspectAllocators(act)
		}
		address := corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: h.ipv6}
		if strings.Contains(h.unit("kubelet.service").Flags, ","+h.ipv6) && !slices.Contains(n.Status.Addresses, address) {
			n.Status.Addresses = append(n.Status.Addresses, address)
			w.API.Set("nodes", "", h.name, n)
		}
		h.startFlannel()
		if w.API.Peek("pods", "kube-system", "coredns-local-daemon-on-"+h.name) == nil {
			runDaemons(w.API)
		}
	}
}

// keepsFlannel reports whether RunFlannel has given the host a pod, and restarts that after a reboot.
func (h *Host) keepsFlannel() bool {
	if h.moved && !h.off && h.active("kubelet.service") && h.w.runsFlannel() { // a change of addresses has deleted its pod
		h.startFlannel()
	}
	if _, runs := h.Files[subnetFile]; runs || !h.active("kubelet.service") || h.w.API.Peek("nodes", "", h.name) == nil || h.w.API.Peek("pods", flannelName, h.name) == nil {
		return runs
	}
	h.Put(subnetFile, 0o644, h.announceIPv6())
	return true
}

func (w *World) inspectAllocators(act string) {
	for _, h := range w.sorted() {
		if pods := h.flagOf("kube-controller-manager", "--cluster-cidr="); pods != "" && !strings.Contains(pods, ",") && h.listed() != nil {
			w.accuse("%s: a Node has two subnets, which ends the controller-manager of %s", act, h.name)
		}
	}
}

// announceIPv6 returns the subnet file of a flannel that starts. Its last line counts the Nodes that it
// reaches over IPv6: those that have announced themselves by now.
func (h *Host) announceIPv6() string {
	api, n := h.w.API, h.node()
	if !strings.Contains(fmt.Sprint(api.Get("configmaps", flannelName, flannelName)), "EnableIPv6") {
		return ""
	}
	if firewall := api.Get("daemonsets", "kube-system", "kube-router-firewall"); firewall != nil && !strings.Contains(fmt.Sprint(firewall), "--enable-ipv6=true") {
		h.w.accuse("pods on %s get IPv6 addresses, which no policy protects", h.name)
	}
	n.Annotations[announcedIPv6] = cmp.Or(n.Annotations["flannel.alpha.coreos.com/node-public-ipv6"], h.ipv6+":bad")
	api.Set("nodes", "", h.name, n)
	known := slices.DeleteFunc(slices.Clone(h.w.sorted()), func(other *Host) bool { return other.node().Annotations[announcedIPv6] == "" })
	return fmt.Sprintf("FLANNEL_IPV6_SUBNET=%s\n# reaches %d", n.Spec.PodCIDRs[1], len(known))
}

// beganWithoutIPv6 reports whether kube-system has that pod with one address. A pod never gains another.
func beganWithoutIPv6(api *kubeapi.Server, name string) bool {
	status, exists := api.Get("pods", "kube-system", name)["status"].(kubeapi.Object)
	return exists && status["podIPs"] == nil
}
