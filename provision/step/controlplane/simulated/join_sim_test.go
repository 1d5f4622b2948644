package simulated

import (
	"testing"

	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Without a restart, the kubelet may wait 7 s before it retries an API server that is up.
func TestKubeletInBackOffIsRestarted(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("cp-3").BacksOff = true
		scenario.MustApply(t, w, c, dirs[0])
		if wrong := scenario.Unfinished(w, c); wrong != "" {
			t.Error(wrong)
		}
	})
}
