package drill_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestDrillCutsOffAZoneThatMayFail(t *testing.T) {
	t.Parallel()
	dir, start := scenario.BaseDirs(t)[0], scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for _, row := range []struct{ zones, want, struck string }{ // of lb-1, lb-2, cp-1, cp-2, cp-3 and w-1
		{"a b a b c a", "PASS [lb-1 cp-1 w-1] []", "cp-1 lb-1 w-1"},
		{"a b a a c a", "LEFT OUT [] [losing a loses quorum: it needs 2 of the 3 voters, and 1 would be left]", ""},
		{"a a a b c c", "LEFT OUT [] [losing a loses the endpoint: no balancer would be left]", ""},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			c := clusters.InZones(clusters.Prod(), strings.Fields(row.zones)...)
			w := start.SlowWorld(t, c)
			r, err := scenario.Drill(t.Context(), w, c, dir, &phase.Runner{}, drill.Zone("a"))
			if err != nil || len(r.Scenarios) != 1 {
				t.Fatalf("%s: %d scenarios, %v", row.zones, len(r.Scenarios), err)
			}
			s := r.Scenarios[0]
			if got := fmt.Sprint(s.Verdict, " ", s.Hosts, " ", s.Reasons); got != row.want {
				t.Errorf("%s: %s, want %s", row.zones, got, row.want)
			}
			if got := strings.Join(struckHosts(w), " "); got != row.struck || leftovers(w, c) != "" {
				t.Errorf("%s: struck %q, want %q; left: %s", row.zones, got, row.struck, leftovers(w, c))
			}
			if critical := strings.Contains(scenario.Warnings(t.Context(), w, c), "losing a loses"); critical != (s.Verdict == drill.LeftOut) {
				t.Errorf("%s: status warns of the zone: %t", row.zones, critical)
			}
		})
	}
}

func struckHosts(w *sim.World) (names []string) {
	for _, call := range w.Trace() {
		if strings.Contains(call.Name, drill.Unit+" 180 ") {
			names = append(names, call.Host)
		}
	}
	slices.Sort(names)
	return names
}
