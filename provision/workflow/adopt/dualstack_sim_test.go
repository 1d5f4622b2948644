package adopt_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestADualStackClusterIsAdopted(t *testing.T) {
	t.Parallel()
	c, dir := clusters.DualStack(scenario.ForeignCluster(true)), scenario.BaseDirs(t)[0]
	f := foreign{scenario.WithoutCA(c), scenario.ForeignState(t, c, dir), dir}
	f.in(t, func(t *testing.T, w *sim.World) {
		d, err := describe(t, w, f)
		if err != nil || len(d.Obstacles) > 0 {
			t.Fatal(err, d.Obstacles)
		}
		found, _, err := inventory.Parse("described.yaml", d.Inventory)
		if err != nil {
			t.Fatal(err)
		}
		if found.Spec.Network.IPv6 != c.Spec.Network.IPv6 || clusters.Host(found, "w-1").IPv6Address != clusters.Host(c, "w-1").IPv6Address || strings.Contains(string(d.Inventory), "node-ip") {
			t.Errorf("the inventory is:\n%s", d.Inventory)
		}
		found.Spec.Software = f.Spec.Software
		if err := scenario.Adopt(t.Context(), w, found, f.dir, false, nil); err != nil {
			t.Error(err)
		}
	})
	for name, edit := range map[string][2]string{
		"IPv6 first":              {"10.96.0.0/12,2001:db8:2::/112", "2001:db8:2::/112,10.96.0.0/12"},
		"IPv6 for pods alone":     {",2001:db8:2::/112", ""},
		"IPv6 for Services alone": {",2001:db8:1::/56", ""},
	} {
		f.in(t, func(t *testing.T, w *sim.World) {
			editConfig(w, edit[0], edit[1])
			if _, err := describe(t, w, f); !strings.Contains(fmt.Sprint(err), "dual stack with IPv4 first") {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestAClusterWithOnlyIPv6IsAdopted(t *testing.T) {
	t.Parallel()
	c, dir := clusters.OnlyIPv6(scenario.ForeignCluster(true)), scenario.BaseDirs(t)[0]
	f := foreign{scenario.WithoutCA(c), scenario.ForeignState(t, c, dir), dir}
	f.in(t, func(t *testing.T, w *sim.World) {
		d, err := describe(t, w, f)
		if err != nil || len(d.Obstacles) > 0 {
			t.Fatal(err, d.Obstacles)
		}
		found, _, err := inventory.Parse("described.yaml", d.Inventory)
		if err != nil || found.Spec.Network.Family() != inventory.IPv6 {
			t.Fatalf("%v\n%s", err, d.Inventory)
		}
		found.Spec.Software = f.Spec.Software
		if err := scenario.Adopt(t.Context(), w, found, f.dir, false, nil); err != nil {
			t.Error(err)
		}
	})
}
