package sim

import (
	"fmt"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// ipv6Pods begins each IPv6 address of a pod. The rest repeats the last two numbers of its IPv4 address.
const ipv6Pods = "2001:db8:1:"

func podIPv6(ipv4 string) string {
	b := netip.MustParseAddr(ipv4).As4()
	return fmt.Sprintf("%s%x::%x", ipv6Pods, b[2], b[3])
}

// podIPv4 undoes podIPv6.
func podIPv4(ipv6 string) string {
	b := netip.MustParseAddr(ipv6).As16()
	return fmt.Sprintf("10.244.%d.%d", b[7], b[15])
}

// ipv6Facts answers for a host that has an IPv6 address, and a default route from router advertisements.
func (h *Host) ipv6Facts(say func(string, ...any)) {
	if h.ipv6 != "" {
		say("addr=2: eth0    inet6 %s/64 scope global\nadvertised=eth0", h.ipv6)
		say("sysctl_%s=0\nsysctl_writable=%[1]s", "net/ipv6/conf/all/forwarding")
	}
}

// addIPv6 gives a new Node what a kubelet with two addresses, the controller-manager and flannel give it.
func (h *Host) addIPv6(node *corev1.Node) {
	if h.ipv6 == "" || !strings.Contains(string(h.Files[kubeletFlagsFile].Content), h.ipv6) {
		return
	}
	node.Status.Addresses = append(node.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: h.ipv6})
	node.Spec.PodCIDRs = append(node.Spec.PodCIDRs, netip.MustParsePrefix(podIPv6(h.gateway())+"/64").Masked().String())
	node.Annotations["flannel.alpha.coreos.com/public-ipv6"] = h.ipv6
}

// podIPs returns nothing for a Node of one family: the product reads PodIP then.
func podIPs(n *corev1.Node, ipv4 string) []corev1.PodIP {
	if len(n.Spec.PodCIDRs) < 2 {
		return nil
	}
	return []corev1.PodIP{{IP: ipv4}, {IP: podIPv6(ipv4)}}
}
