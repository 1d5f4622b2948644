package sim

import (
	"fmt"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
)

// ipv6Pods begins each IPv6 address of a pod. The rest repeats the last two numbers of its IPv4 address.
const ipv6Pods = "2001:db8:1:"

const announcedIPv6 = "flannel.alpha.coreos.com/public-ipv6"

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
	}
	if strings.Contains(h.ipv6+h.address, ":") {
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
	node.Annotations[announcedIPv6] = h.ipv6
}

// podIPs returns nothing for a Node of one family: the product reads PodIP then.
func podIPs(n *corev1.Node, ipv4 string) []corev1.PodIP {
	if n.Annotations[announcedIPv6] == "" {
		return nil
	}
	return []corev1.PodIP{{IP: ipv4}, {IP: podIPv6(ipv4)}}
}

// onLink returns an address as ip prints it.
func onLink(address string) string {
	if strings.Contains(address, ":") {
		return "inet6 " + address + "/64"
	}
	return "inet " + address + "/24"
}

// loopbackAt returns the loopback address of a port. Only etcd's follows the host's family.
func (h *Host) loopbackAt(port string) string {
	if port == "2379" && strings.Contains(h.address, ":") {
		return "::1"
	}
	return "127.0.0.1"
}

func (h *Host) node() (n corev1.Node) {
	if stored := h.w.API.Peek("nodes", "", h.name); stored != nil {
		typed(stored, &n)
	}
	return n
}

// ipv6Bridge is podLinks for IPv6. It takes the bridge's IPv4 address.
func (h *Host) ipv6Bridge(gateway string) string {
	address := podIPv6(gateway)
	if n := h.node(); gateway != formerGateway {
		if n.Annotations[announcedIPv6] == "" {
			return ""
		}
		address = netip.MustParsePrefix(n.Spec.PodCIDRs[1]).Addr().Next().String()
	}
	return "5: cni0    " + onLink(address) + " scope global\n"
}

func networkFlags(component string, n v1beta4.Networking) []string {
	switch services := "--service-cluster-ip-range=" + n.ServiceSubnet; component {
	case "kube-apiserver":
		return []string{services}
	case "kube-controller-manager":
		return []string{"--cluster-cidr=" + n.PodSubnet, services}
	}
	return nil
}
