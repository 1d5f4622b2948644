package balancer

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestNewcomersBalanceLast(t *testing.T) {
	c := clusters.BalancedOnMasters(clusters.Prod())
	order := func(balancing ...string) string {
		facts := map[string]node.HostFacts{}
		for _, name := range balancing {
			facts[name] = node.HostFacts{Balances: true}
		}
		var names []string
		for _, h := range NewcomersLast(c.Balancers(), facts) {
			names = append(names, h.Name)
		}
		return strings.Join(names, " ")
	}
	for want, got := range map[string]string{
		"cp-1 cp-2 cp-3": order(),
		"cp-2 cp-3 cp-1": order("cp-2", "cp-3"),
		"cp-3 cp-1 cp-2": order("cp-3"),
	} {
		if got != want {
			t.Errorf("%s, wanted %s", got, want)
		}
	}
}
