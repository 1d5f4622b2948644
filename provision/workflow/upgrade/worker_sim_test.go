package upgrade_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestAWorkerThatDoesNotStartGetsItsFormerSettings(t *testing.T) {
	t.Parallel()
	good, bad, dir := clusters.Prod(), clusters.Prod(), scenario.BaseDirs(t)[0]
	worker := &bad.Spec.Hosts[slices.Index(inventory.HostNames(bad.Spec.Hosts), "w-1")]
	worker.KubeletArgs = append(worker.KubeletArgs, inventory.Arg{Name: "no-such-flag", Value: "1"})
	start := scenario.InstalledState(t, good, good)
	fakeclock.Run(t, func(t *testing.T) {
		w, began := start.World(t, good), time.Now()
		_, err := scenario.UpgradeAll(t.Context(), w, bad, dir, nil)
		for _, text := range []string{"unknown flag: --no-such-flag", "w-1 runs with its former settings again"} {
			if !strings.Contains(fmt.Sprint(err), text) || time.Since(began) > 30*time.Second {
				t.Errorf("after %s, want %q: %v", time.Since(began), text, err)
			}
		}
		if tally, err := scenario.UpgradeAll(t.Context(), w, good, dir, nil); err != nil || tally.Changed > 0 {
			t.Errorf("the former inventory changes %d steps: %v", tally.Changed, err)
		}
	})
}
