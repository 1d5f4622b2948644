package reboot_test

import (
	"errors"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestAHostThatOnlyRebootsIsNotTakenForOff(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Destroy("w-1")
		defer time.AfterFunc(110*time.Second, func() { w.PowerOn("w-1") }).Stop()
		worker, _ := c.HostByName("w-1")
		off := reboot.BeginMaintenance(reboot.MaintenanceOptions{Host: worker, Off: true})
		tally, _, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(c), off, nil)
		if !errors.As(err, new(*liveness.AliveError)) || tally.Changed > 0 || len(w.OutOfService()) > 0 {
			t.Errorf("error %v, %d changes, out of service %q", err, tally.Changed, w.OutOfService())
		}
	})
}
