package timers_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func withLog(on bool) *inventory.Cluster {
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	c.Spec.Backup.Log = on
	return c
}

// wrongRecorders lists the masters whose recorder is not as wanted; "" if there is none.
func wrongRecorders(w *sim.World, c *inventory.Cluster, wanted bool) string {
	var bad []string
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		_, installed := h.Files[templates.LogUnit]
		u := h.Units[templates.LogService]
		if installed != wanted || (u != nil && u.Active) != wanted || (u != nil && u.Enabled) != wanted {
			bad = append(bad, fmt.Sprintf("%s: the recorder's file: %t, its unit: %+v", ih.Name, installed, u))
		}
	}
	return strings.Join(bad, "; ")
}

func TestLogTurnedOnAndOffStoppedAnywhere(t *testing.T) {
	t.Parallel()
	for _, on := range []bool{true, false} {
		t.Run(fmt.Sprint(on), func(t *testing.T) {
			c := withLog(on)
			scenario.Maintaining(fmt.Sprint("backup schedule, log: ", on), c, scenario.WithSchedule(t, withLog(!on)), timers.Install(), func(w *sim.World) string {
				return unscheduled(w, c) + wrongRecorders(w, c, on)
			}).Everywhere(t)
		})
	}
}

func TestScheduleOffRemovesTheRecorderStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := withLog(true)
	scenario.Maintaining("backup schedule --off, with a log", c, scenario.WithSchedule(t, c), timers.Uninstall(), func(w *sim.World) string {
		return stillScheduled(w, c) + wrongRecorders(w, c, false)
	}).Everywhere(t)
}
