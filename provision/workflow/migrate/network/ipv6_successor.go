package network

import (
	"fmt"
	"maps"
	"math/big"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	netutils "k8s.io/utils/net"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/flannel"
)

// successor returns the saved Node with the first IPv6 subnet that no Node has. The controller-manager
// marks both subnets as taken when it sees them.
func successor(saved *corev1.Node, all []corev1.Node, c *inventory.Cluster) (*corev1.Node, error) {
	taken := map[string]bool{}
	for _, n := range all {
		for _, subnet := range n.Spec.PodCIDRs {
			taken[subnet] = n.Name != saved.Name
		}
	}
	next := saved.DeepCopy()
	next.ObjectMeta = metav1.ObjectMeta{Name: next.Name, Labels: next.Labels, Annotations: next.Annotations, OwnerReferences: next.OwnerReferences}
	if len(next.Spec.PodCIDRs) == 0 || taken[next.Spec.PodCIDRs[0]] { // since an interrupted run; it gets two new ones
		next.Spec.PodCIDR, next.Spec.PodCIDRs = "", nil
		maps.DeleteFunc(next.Annotations, func(key, _ string) bool { return announces(key) })
		return next, nil
	}
	network, bits := netip.MustParsePrefix(c.Spec.Network.IPv6.PodCIDR), subnetBits(c)
	size := new(big.Int).Lsh(big.NewInt(1), uint(network.Addr().BitLen()-bits))
	for at := netutils.BigForIP(network.Addr().AsSlice()); ; at.Add(at, size) {
		subnet := netip.PrefixFrom(netip.AddrFrom16([16]byte(netutils.AddIPOffset(at, 0))), bits)
		if !network.Contains(subnet.Addr()) {
			return nil, fmt.Errorf("%s has no free /%d", network, bits)
		}
		if !taken[subnet.String()] {
			next.Spec.PodCIDRs = []string{next.Spec.PodCIDRs[0], subnet.String()}
			return next, nil
		}
	}
}

// subnetBits returns the size of a Node's IPv6 subnet. kubeadm has validated the flag.
func subnetBits(c *inventory.Cluster) int {
	for _, mask := range repoint.MaskFlags(c) {
		if bits, err := strconv.Atoi(mask.Value); err == nil && mask.Name == repoint.MaskFlag+"-ipv6" {
			return min(bits, 128)
		}
	}
	return 64
}

// inherit gives a Node what only the saved one has. A kubelet that restarts while it has no Node registers a bare one.
func inherit(n, saved *corev1.Node) *corev1.Node {
	for key, value := range saved.Labels {
		if !metav1.HasLabel(n.ObjectMeta, key) {
			metav1.SetMetaDataLabel(&n.ObjectMeta, key, value)
		}
	}
	for key, value := range saved.Annotations {
		if !metav1.HasAnnotation(n.ObjectMeta, key) && !announces(key) {
			metav1.SetMetaDataAnnotation(&n.ObjectMeta, key, value)
		}
	}
	for _, taint := range saved.Spec.Taints {
		if !slices.ContainsFunc(n.Spec.Taints, func(has corev1.Taint) bool { return has.MatchTaint(&taint) }) {
			n.Spec.Taints = append(n.Spec.Taints, taint)
		}
	}
	return n
}

// announces reports whether flannel writes an annotation for the subnet that it has taken.
func announces(key string) bool {
	return strings.HasPrefix(key, flannel.AnnotationPrefix) && key != flannel.PinnedIPv6
}
