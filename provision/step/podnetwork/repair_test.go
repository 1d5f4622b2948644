package podnetwork

import (
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/templates/flannel"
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
		n.Annotations = map[string]string{netplugin.Flannel{}.Traits().Annotation: annotation}
		return n
	}
	for name, row := range map[string]struct {
		links string
		node  *corev1.Node
		want  flannelParts
	}{
		"a healthy node":                        {tunnel + bridge, node("10.244.3.0/24", "true"), flannelParts{}},
		"a new node, before flannel has run":    {"", node("10.244.3.0/24", ""), flannelParts{}},
		"somebody else's interface":             {"2: wg0    inet 10.244.200.1/32 scope global wg0\n", nil, flannelParts{}},
		"a deleted Node":                        {tunnel + bridge, nil, flannelParts{flannel: true, bridge: true}},
		"registered again, with a new subnet":   {tunnel + bridge, node("10.244.7.0/24", ""), flannelParts{flannel: true, bridge: true}},
		"registered again, with its old subnet": {tunnel + bridge, node("10.244.3.0/24", ""), flannelParts{flannel: true}},
		"flannel has restarted by itself":       {moved + bridge, node("10.244.7.0/24", "true"), flannelParts{bridge: true}},
		"a restore brought back an older Node":  {tunnel + bridge, node("10.244.1.0/24", "true"), flannelParts{flannel: true, bridge: true}},
	} {
		if got := staleFlannel(row.links, row.node); got != row.want {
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
	n.Annotations = map[string]string{netplugin.Flannel{}.Traits().Annotation: "true"}
	if got := staleFlannel(ipv4+"6: flannel-v6.1    inet6 fd00:1:0:7::/128\n", n); got != (flannelParts{}) {
		t.Errorf("before flannel has IPv6: %+v, want nothing stale", got)
	}
	n.Annotations[flannel.AnnouncedIPv6] = "2001:db8::31"
	for links, want := range map[string]flannelParts{
		ipv4 + current: {},
		ipv4 + "5: cni0    inet6 fd00:1:0:7::1/64\n" + current: {bridge: true},
		ipv4 + "6: flannel-v6.1    inet6 fd00:1:0:7::/128\n":   {flannel: true},
	} {
		if got := staleFlannel(links, n); got != want {
			t.Errorf("%s: %+v, want %+v", links, got, want)
		}
	}
}

type flannelParts struct{ flannel, bridge bool }

func staleFlannel(links string, n *corev1.Node) flannelParts {
	is := parseLinks(links, netplugin.Flannel{}.Traits()).staleness(n)
	return flannelParts{is.agent, len(is.pods) > 0}
}

func TestStalenessOfCilium(t *testing.T) {
	t.Parallel()
	n := &corev1.Node{Spec: corev1.NodeSpec{PodCIDRs: []string{"10.244.3.0/24"}}}
	for links, want := range map[string]staleness{
		"4: cilium_host    inet 10.244.3.7/32\n0: lxc inet 10.244.3.9/32\n":                            {},
		"4: cilium_host    inet 10.244.1.7/32\n0: lxc inet 10.244.1.9/32\n":                            {true, []string{"10.244.1.9"}},
		"4: cilium_host    inet 10.244.3.7/32\n0: lxc inet 10.244.1.9/32\n0: lxc inet 10.244.3.9/32\n": {false, []string{"10.244.1.9"}},
	} {
		if got := parseLinks(links, netplugin.Cilium{}.Traits()).staleness(n); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, want %+v", links, got, want)
		}
	}
}
