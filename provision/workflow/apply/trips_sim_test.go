package apply_test

import (
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The simulator charges one round trip for a call or a request, and none for logins and handshakes.
func TestAnApplyWithNothingToDoNeedsFewRoundTripsInARow(t *testing.T) {
	t.Parallel()
	const roundTrip, most = 100 * time.Millisecond, 40
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Latency = roundTrip
		began := time.Now()
		tally, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dir, nil, func(e phase.Event) {
			if n := e.Elapsed.Duration() / roundTrip; e.Kind == phase.Skipped && n > 0 {
				t.Logf("%s %s: %d, ends at %d", e.Host, e.Phase, n, time.Since(began)/roundTrip)
			}
		})
		trips := time.Since(began) / roundTrip
		if t.Logf("%d round trips in a row, %d calls", trips, len(w.Trace())); err != nil || tally.Changed > 0 || trips > most {
			t.Errorf("error %v, %d changes; want none, and at most %d round trips", err, tally.Changed, most)
		}
	})
}

// From far away, apply connects its clients before it knows which masters are in the cluster.
func TestAFarApplyJoinsAMasterAndThenChangesNothing(t *testing.T) {
	t.Parallel()
	const roundTrip = 300 * time.Millisecond
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, only(c, "lb-1", "lb-2", "cp-1", "cp-2"), c)
	fakeclock.Run(t, func(t *testing.T) {
		w, ctx := start.World(t, c), timing.WithLink(t.Context())
		w.Latency = roundTrip
		timing.LinkOf(ctx).Record("cp-1", roundTrip)
		for _, changes := range []bool{true, false} {
			tally, err := scenario.ApplyAll(ctx, w, scenario.WithoutCA(c), dir, nil, nil)
			if err != nil || tally.Changed > 0 != changes || len(w.Violations()) > 0 {
				t.Fatalf("error %v; %d changes, want some: %t; violations %q", err, tally.Changed, changes, w.Violations())
			}
		}
	})
}
