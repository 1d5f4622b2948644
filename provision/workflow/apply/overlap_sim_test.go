package apply_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestInitWaitsOnlyForItsOwnImages(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	started, finished := map[string]time.Time{}, map[string]time.Time{}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Latency = 20 * time.Millisecond
		_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, func(e phase.Event) {
			if times := map[phase.EventKind]map[string]time.Time{phase.Started: started, phase.Finished: finished}[e.Kind]; times != nil {
				times[e.Host+": "+e.Phase] = e.Time
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	})
	for _, row := range []struct {
		phase, other string
		waits        bool
	}{
		{"cp-1: init", "cp-1: images", true},
		{"cp-1: init", "lb-2: balancer", true},
		{"cp-1: init", "cp-2: images", false},
		{"cp-1: init", "w-1: images", false},
		{"cp-1: images", "lb-1: balancer", false},
		{"lb-2: balancer", "lb-1: balancer", true},
		{"cp-3: prepare", "cp-3: images", true}, // or kubeadm would pull them
		{"cp-2: join", "w-1: images", true},     // uploads must not delay quorum checks
	} {
		start, end := started[row.phase], finished[row.other]
		if waited := !start.Before(end); start.IsZero() || end.IsZero() || waited != row.waits {
			t.Errorf("%s started at %s, %s finished at %s; must wait: %t", row.phase, start, row.other, end, row.waits)
		}
	}
}

func TestTheLeaderProvesStableDuringInitAndPreflight(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		for _, gated := range []string{"init", "agree"} {
			passed := false
			_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, func(e phase.Event) {
				switch {
				case e.Phase == "preflight" && e.Kind == phase.Started:
					time.Sleep(2 * time.Second)
				case e.Phase == gated && e.Kind == phase.Waiting && strings.Contains(e.Message, "stable"):
					t.Errorf("%s waits for %s", gated, e.Message)
				case e.Phase == gated && e.Data["quorum"] != nil:
					passed = true
				}
			})
			if err != nil || !passed {
				t.Fatalf("%s passed its quorum gate: %t, error %v", gated, passed, err)
			}
		}
	})
}
