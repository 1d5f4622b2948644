package apply_test

import (
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/scenario"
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
