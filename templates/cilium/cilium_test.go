package cilium

import (
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/golden"
)

func TestValues(t *testing.T) {
	usual, other := clusters.Prod(), clusters.Prod()
	usual.Spec.Network.CNI = inventory.CNI{Plugin: inventory.CNICilium}
	other.Spec.Network.CNI = inventory.CNI{Plugin: inventory.CNICilium, Port: 8473, NetworkPolicy: inventory.NetworkPolicyIgnore,
		Cilium: inventory.Cilium{KubeProxyReplacement: true}}
	other.Spec.Network.IPv6 = inventory.IPv6Networks{PodCIDR: "2001:db8:1::/56", ServiceCIDR: "2001:db8:2::/112"}
	text, err := yaml.Marshal(object{"usual": Values(usual), "every field set": Values(other), "beside flannel": BesideFlannel()})
	if err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "values.golden", text)
}
