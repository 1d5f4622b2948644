package balancer

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// The VIP holder is configured first. Other hosts with the old ID stop keepalived before that.
func TestRouterIDChangeOrder(t *testing.T) {
	c := clusters.Prod()
	want := c.Spec.LoadBalancer.VirtualRouterID
	on := func(id int, holds bool) node.HostFacts {
		return node.HostFacts{Balances: true, RouterID: id, HoldsVIP: holds, Marker: state.Marker{Cluster: c.Metadata.Name}}
	}
	tests := []struct {
		name                    string
		lb1, lb2                node.HostFacts
		first, silenced, orders string
	}{
		{"nothing there yet", node.HostFacts{}, node.HostFacts{}, "", "", "lb-1 lb-2"},
		{"the ID is unchanged", on(want, true), on(want, false), "lb-1", "", "lb-1 lb-2"},
		{"a new ID, and the first holds the VIP", on(9, true), on(9, false), "lb-1", "lb-2", "lb-1 lb-2"},
		{"a new ID, and the second holds the VIP", on(9, false), on(9, true), "lb-2", "lb-1", "lb-2 lb-1"},
		{"interrupted: the second has the new ID and the VIP", on(9, false), on(want, true), "lb-2", "lb-1", "lb-2 lb-1"},
		{"interrupted, and the first rebooted: both hold the VIP", on(9, true), on(want, true), "lb-2", "lb-1", "lb-2 lb-1"},
		{"nobody holds it", on(9, false), on(9, false), "lb-1", "lb-2", "lb-1 lb-2"},
		{"a second balancer is new", on(9, true), node.HostFacts{}, "lb-1", "", "lb-1 lb-2"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := &node.Kit{Session: &session.Session{Cluster: c}, Facts: map[string]node.HostFacts{"lb-1": tt.lb1, "lb-2": tt.lb2}}
			stages, ordered := changeRouterID(k, c.Balancers())
			var silenced []string
			for _, s := range stages {
				for _, p := range s.Phases {
					silenced = append(silenced, p.Host)
				}
			}
			all := node.KeepalivedHosts(c, k.Facts)
			if len(all) > 0 && all[0].Name != tt.first || len(all) == 0 && tt.first != "" {
				t.Errorf("%s is to keep the VIP, want %s", names(all), tt.first)
			}
			if got := strings.Join(silenced, " "); got != tt.silenced {
				t.Errorf("suspended: %q, want %q", got, tt.silenced)
			}
			if got := names(ordered); got != tt.orders {
				t.Errorf("configured in the order %q, want %q", got, tt.orders)
			}
		})
	}
}

func names(hosts []inventory.Host) string { return strings.Join(inventory.HostNames(hosts), " ") }
