package controlplane_test

import (
	"testing"

	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/scenario"
)

// TestAKubeletThatBacksOffIsStartedAgain: it may wait for up to 7 s before it asks an
// API server again, which has come up meanwhile.
func TestAKubeletThatBacksOffIsStartedAgain(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("cp-3").BacksOff = true
		scenario.Running(t, w, c, dirs[0])
		if wrong := scenario.Unfinished(w, c); wrong != "" {
			t.Error(wrong)
		}
	})
}
