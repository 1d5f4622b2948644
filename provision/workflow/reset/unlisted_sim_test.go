package reset_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/workflow/reset"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestResetNamesTheNodesThatItLeavesBehind(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.MayLoseQuorum = true
		c.Spec.Hosts = append(c.Balancers(), c.ControlPlanes()...)
		said, err := scenario.ResetWith(t.Context(), w, c, reset.Options{NoBackup: true}, nil)
		if err != nil || !strings.Contains(said, "the inventory lacks them: w-1 (198.51.100.31)") {
			t.Errorf("%v\n%s", err, said)
		}
	})
}
