package podnetwork

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestStalenessOfAPodNetwork(t *testing.T) {
	t.Parallel()
	const (
		tunnel = `4: flannel.1    inet 10.244.3.0/32 scope global flannel.1\       valid_lft forever preferred_lft forever` + "\n"
		bridge = `5: cni0    inet 10.244.3.1/24 brd 10.244.3.255 scope global cni0\       valid_lft forever preferred_lft forever` + "\n"
		moved  = "4: flannel.1    inet 10.244.7.0/32 scope global flannel.1\n"
	)
	node := func(subnet, annotation string) *corev1.Node {
		n := &corev1.Node{Spec: corev1.NodeSpec{PodCIDRs: []string{subnet}}}
		n.Annotations = map[string]string{flannelAnnotation: annotation}
		return n
	}
	for name, row := range map[string]struct {
		links string
		node  *corev1.Node
		want  staleness
	}{
		"a healthy node":                        {tunnel + bridge, node("10.244.3.0/24", "true"), staleness{}},
		"a new node, before flannel has run":    {"", node("10.244.3.0/24", ""), staleness{}},
		"somebody else's interface":             {"2: wg0    inet 10.244.200.1/32 scope global wg0\n", nil, staleness{}},
		"a deleted Node":                        {tunnel + bridge, nil, staleness{flannel: true, bridge: true}},
		"registered again, with a new subnet":   {tunnel + bridge, node("10.244.7.0/24", ""), staleness{flannel: true, bridge: true}},
		"registered again, with its old subnet": {tunnel + bridge, node("10.244.3.0/24", ""), staleness{flannel: true}},
		"flannel has restarted by itself":       {moved + bridge, node("10.244.7.0/24", "true"), staleness{bridge: true}},
		"a restore brought back an older Node":  {tunnel + bridge, node("10.244.1.0/24", "true"), staleness{flannel: true, bridge: true}},
	} {
		if got := parseLinks(row.links).staleness(row.node); got != row.want {
			t.Errorf("%s: %+v, want %+v", name, got, row.want)
		}
	}
}

func TestStalenessOfTheIPv6SubnetAlone(t *testing.T) {
	t.Parallel()
	const (
		ipv4    = "4: flannel.1    inet 10.244.3.0/32\n5: cni0    inet 10.244.3.1/24\n"
		current = "6: flannel-v6.1    inet6 fd00:1:0:3::/128\n5: cni0    inet6 fd00:1:0:3::1/64\n"
	)
	n := &corev1.Node{Spec: corev1.NodeSpec{PodCIDRs: []string{"10.244.3.0/24", "fd00:1:0:3::/64"}}}
	n.Annotations = map[string]string{flannelAnnotation: "true"}
	for links, want := range map[string]staleness{
		ipv4 + current: {},
		ipv4 + "5: cni0    inet6 fd00:1:0:7::1/64\n" + current: {bridge: true},
		ipv4 + "6: flannel-v6.1    inet6 fd00:1:0:7::/128\n":   {flannel: true},
	} {
		if got := parseLinks(links).staleness(n); got != want {
			t.Errorf("%s: %+v, want %+v", links, got, want)
		}
	}
}
