package node

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestCheckBalancerChange(t *testing.T) {
	dedicated, masters, still := clusters.Prod(), clusters.BalancedOnMasters(clusters.Prod()), clusters.Prod()
	still.Spec.LoadBalancer.Mode = inventory.BalancerMasters // the old balancers are still listed
	external := clusters.BalancedOnMasters(clusters.Prod())
	external.Spec.LoadBalancer = inventory.LoadBalancer{Mode: inventory.BalancerExternal}
	up := state.Marker{Cluster: "prod", Established: true}
	of := func(m state.Marker, balance string, names ...string) map[string]HostFacts {
		facts := map[string]HostFacts{}
		for _, name := range names {
			facts[name] = HostFacts{Marker: m, Balances: strings.HasPrefix(name, balance)}
		}
		return facts
	}
	all := []string{"lb-1", "lb-2", "cp-1", "cp-2", "cp-3"}
	rows := []struct {
		name  string
		c     *inventory.Cluster
		facts map[string]HostFacts
		want  string // part of the error; "" if allowed
	}{
		{"dedicated balancers, unchanged", dedicated, of(up, "lb-", all...), ""},
		{"balancers on the masters, unchanged", masters, of(up, "cp-", all...), ""},
		{"a master that joins does not balance yet", masters, of(up, "cp-1", all...), ""},
		{"both balancer hosts were reinstalled", dedicated, of(up, "none", all...), ""},
		{"bare hosts", masters, nil, ""},
		{"a run interrupted before any balancer", masters, of(state.Marker{Cluster: "prod"}, "none", all...), ""},
		{"the masters balance, and hand over to other hosts", dedicated, of(up, "cp-", all...), ""},
		{"other hosts balance, and hand over to the masters", still, of(up, "lb-", all...), ""},
		{"a foreign keepalived does not count", external, of(state.Marker{}, "cp-", all...), ""},
		{
			"move to the masters without listing the old balancers", masters,
			of(up, "lb-", "cp-1", "cp-2", "cp-3"), "no host of the inventory has keepalived",
		},
		{"move from the masters to an external balancer", external, of(up, "cp-", all...), "cp-1, cp-2, cp-3 run HAProxy and keepalived"},
		{"an external balancer, unchanged", external, of(up, "none", all...), ""},
	}
	for _, row := range rows {
		b := StartingPoint{}
		for _, f := range row.facts {
			b.Established = b.Established || f.Marker.Established
		}
		err := checkBalancerChange(row.c, row.facts, b)
		switch {
		case row.want == "" && err != nil:
			t.Errorf("%s: %v", row.name, err)
		case row.want != "" && (err == nil || !strings.Contains(err.Error(), row.want)):
			t.Errorf("%s: %v, wanted %q", row.name, err, row.want)
		}
	}
}

func TestVIPHolderRetiresLast(t *testing.T) {
	c := clusters.Prod()
	c.Spec.LoadBalancer.Mode = inventory.BalancerMasters
	ours := state.Marker{Cluster: "prod"}
	facts := map[string]HostFacts{
		"lb-1": {Marker: ours, Balances: true, HoldsVIP: true},
		"lb-2": {Marker: ours, Balances: true}, "cp-1": {Marker: ours, Balances: true},
	}
	if got := strings.Join(inventory.HostNames(RetiringBalancers(c, facts)), " "); got != "lb-2 lb-1" {
		t.Errorf("leaving: %s, wanted lb-2 lb-1", got)
	}
}

func TestParseRouterID(t *testing.T) {
	for config, want := range map[string]int{
		"": 0, "vrrp_instance a {\n    virtual_router_id 77\n    priority 100\n}": 77, "# virtual_router_id 5\n": 0, "virtual_router_id many\n": 0,
	} {
		if got := parseRouterID([]byte(config)); got != want {
			t.Errorf("%q has %d, want %d", config, got, want)
		}
	}
}
