package endpoint_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestTheEndpointMovesWithoutTheProgramOfTheDefaultSchedule(t *testing.T) {
	start, to := scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), clusters.WithBackup(otherVIP, "")
	forMac, before := filepath.Join(t.TempDir(), "ha-install"), timers.ExecutablePath
	if err := os.WriteFile(forMac, []byte("\xcf\xfa\xed\xfe"), 0o755); err != nil {
		t.Fatal(err)
	}
	defer func() { timers.ExecutablePath = before }()
	timers.ExecutablePath = func() (string, error) { return forMac, nil }
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, to)
		mustRun(t, w, to, begin, dedicated)
		mustRun(t, w, to, finish, to)
		if bad := notMoved(w, dedicated, to, true); bad != "" {
			t.Error(bad)
		}
	})
}
