package restore_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestRestoreToNewHostsFinishesWithoutASickWorker(t *testing.T) {
	t.Parallel()
	c, dir := scenario.NewHostsCluster(t), scenario.BaseDirs(t)[0]
	lost := scenario.LoseAll(t, clusters.Prod(), dir)
	start, worker := lost.Onto(t, c), c.Workers()[0].Name
	for name, row := range map[string]struct {
		at   string // the phase at whose start it happens; "" for before the run
		harm func(*sim.World)
	}{
		"that is off":           {"", func(w *sim.World) { w.Destroy(worker) }},
		"with a read-only disk": {"", func(w *sim.World) { w.Host(worker).ReadOnly = true }},
		"that dies last":        {"verify-pods", func(w *sim.World) { w.Destroy(worker) }},
		"that dies":             {"verify", func(w *sim.World) { w.Destroy(worker) }},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				if row.at == "" {
					row.harm(w)
				}
				_, err := scenario.RestoreAll(t.Context(), w, c, dir, lost.Options, nil, func(e phase.Event) {
					if e.Kind == phase.Started && e.Phase == row.at {
						row.harm(w)
					}
				})
				if !strings.Contains(fmt.Sprint(err), "restore has finished, but without "+worker) {
					t.Errorf("the run ends with %v", err)
				}
				for _, ih := range c.ControlPlanes() {
					var note state.RestoreNote
					if err := json.Unmarshal(w.Host(ih.Name).Files[state.RestoreRecord.Path].Content, &note); err != nil || !note.Done {
						t.Errorf("the restore is unfinished on %s: %v", ih.Name, err)
					}
				}
			})
		})
	}
}
