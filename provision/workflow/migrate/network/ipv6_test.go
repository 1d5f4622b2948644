package network

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func nodeWith(name string, subnets ...string) corev1.Node {
	return corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.NodeSpec{PodCIDRs: subnets}}
}

func withIPv6Mask(bits string) *inventory.Cluster {
	c := clusters.DualStack(clusters.Prod())
	c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"controllerManager": map[string]any{"extraArgs": []any{
		map[string]any{"name": "node-cidr-mask-size-ipv4", "value": "25"}, map[string]any{"name": "node-cidr-mask-size-ipv6", "value": bits},
	}}}
	return c
}

func TestTheSubnetsOfASuccessor(t *testing.T) {
	saved := nodeWith("w-1", "10.244.3.0/24")
	for _, row := range []struct{ story, bits, other, want string }{
		{"the first Node gets the first subnet", "64", "10.244.0.0/24", "[10.244.3.0/24 2001:db8:1::/64]"},
		{"the next one gets the second", "64", "10.244.0.0/24 2001:db8:1::/64", "[10.244.3.0/24 2001:db8:1:1::/64]"},
		{"the inventory sets the size", "72", "10.244.0.0/24 2001:db8:1::/72", "[10.244.3.0/24 2001:db8:1:0:100::/72]"},
		{"another Node has taken its IPv4 subnet", "64", "10.244.3.0/24 2001:db8:1::/64", "[]"},
		{"none is free", "56", "10.244.0.0/24 2001:db8:1::/56", "2001:db8:1::/56 has no free /56"},
	} {
		next, err := successor(&saved, []corev1.Node{nodeWith("w-2", strings.Fields(row.other)...)}, withIPv6Mask(row.bits))
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(next.Spec.PodCIDRs)
		}
		if got != row.want {
			t.Errorf("%s: %s, want %s", row.story, got, row.want)
		}
	}
}

func TestANodeThatRegisteredItselfInherits(t *testing.T) {
	saved, bare := nodeWith("w-1"), nodeWith("w-1")
	saved.Labels, bare.Labels = map[string]string{"disk": "fast", "os": "old"}, map[string]string{"os": "new"}
	saved.Annotations = map[string]string{"rack": "7", flannelTraits.Annotation: "true"}
	saved.Spec.Taints = []corev1.Taint{{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}}
	n := inherit(inherit(&bare, &saved), &saved)
	if got, want := fmt.Sprint(n.Labels, n.Annotations, len(n.Spec.Taints)), "map[disk:fast os:new] map[rack:7] 1"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheMasksChangeWithTheNetworks(t *testing.T) {
	c := withIPv6Mask("72")
	command := strings.Fields("manager --cluster-cidr=10.244.0.0/16 --node-cidr-mask-size=25 --v=2")
	const want = "manager --cluster-cidr=10.244.0.0/16,2001:db8:1::/56 --node-cidr-mask-size-ipv4=25 --node-cidr-mask-size-ipv6=72 --v=2"
	if got := strings.Join(withNetworks(withNetworks(command, c), c), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	stored, err := repoint.Networks(c, inventory.Host{}, []byte("kind: ClusterConfiguration\ncontrollerManager: {extraArgs: [{name: node-cidr-mask-size, value: '25'}, {name: v, value: '2'}]}"))
	const args = `extraArgs: - name: node-cidr-mask-size-ipv4 value: "25" - name: node-cidr-mask-size-ipv6 value: "72" - name: v value: "2" kind`
	if !strings.Contains(strings.Join(strings.Fields(string(stored)), " "), args) || !repoint.HasBothFamilies(stored) {
		t.Errorf("%v\n%s", err, stored)
	}
}
