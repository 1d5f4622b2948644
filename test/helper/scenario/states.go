package scenario

import (
	"context"
	"encoding/json"
	"sync"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// BuildState runs f on bare hosts under a fake clock and returns the resulting state.
func BuildState(t *testing.T, c *inventory.Cluster, f func(t *testing.T, w *sim.World)) *sim.State {
	t.Helper()
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := NewWorld(t, c)
		w.Slow = true
		f(t, w)
		w.Begin(t.Context(), nil) // reset the call counts for the next run
		state = w.Keep()
	})
	return state
}

// InstalledState returns a world with the hosts of c, after an apply of the inventory have. Many
// tests start from the same state, so it is cached.
func InstalledState(t *testing.T, have, c *inventory.Cluster) *sim.State {
	t.Helper()
	return stateOnce(t, "", []*inventory.Cluster{have, c}, func() *sim.State {
		dirs := BaseDirs(t)
		return BuildState(t, c, func(t *testing.T, w *sim.World) { MustApply(t, w, have, dirs[0]) })
	})
}

// stateOnce builds one state for each variant of the same inventories.
func stateOnce(t *testing.T, variant string, inventories []*inventory.Cluster, build func() *sim.State) *sim.State {
	t.Helper()
	of, err := json.Marshal(inventories)
	if err != nil {
		t.Fatal(err)
	}
	first, _ := stateCache.LoadOrStore(variant+string(of), &cachedState{})
	made := first.(*cachedState)
	made.Do(func() { made.state = build() })
	if made.state == nil {
		t.Fatal("building the cluster failed: see the first test that needed it")
	}
	return made.state
}

// StateWithoutDefaults is InstalledState for a cluster that 6f389c4d has made.
func StateWithoutDefaults(t *testing.T, have, c *inventory.Cluster) *sim.State {
	t.Helper()
	dirs := BaseDirs(t)
	return BuildState(t, c, func(t *testing.T, w *sim.World) { MustApply(t, w, have.WithDefaults(inventory.Defaults{}), dirs[0]) })
}

type cachedState struct {
	sync.Once
	state *sim.State
}

// stateCache maps the JSON of a pair of inventories to a *cachedState.
var stateCache sync.Map

// ModifiedState returns the state of an installed cluster after f has modified it.
func ModifiedState(t *testing.T, c *inventory.Cluster, f func(w *sim.World)) *sim.State {
	t.Helper()
	start := InstalledState(t, c, c)
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		f(w)
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	return state
}

// StateAfterLoss applies have in a world with the hosts of c, calls lose, and returns the state.
func StateAfterLoss(t *testing.T, have, c *inventory.Cluster, dir string, lose func(*sim.World)) *sim.State {
	t.Helper()
	return BuildState(t, c, func(t *testing.T, w *sim.World) {
		MustApply(t, w, have, dir)
		lose(w)
	})
}

// BackedUpCluster returns an installed cluster and the path of its backup.
func BackedUpCluster(t *testing.T, c *inventory.Cluster, dir string) (*sim.State, string) {
	t.Helper()
	o := snapshot.Options{Directory: t.TempDir()}
	var path string
	state := BuildState(t, c, func(t *testing.T, w *sim.World) {
		MustApply(t, w, c, dir)
		b, err := BackUp(t.Context(), w, c, o, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		path = b.Path
	})
	return state, path
}

// WithSchedule returns an installed cluster with scheduled backups and one backup on each
// master.
func WithSchedule(t *testing.T, c *inventory.Cluster) *sim.State {
	return ModifiedState(t, clusters.Prod(), func(w *sim.World) {
		if _, _, err := RunWorkflow(context.Background(), w, c, timers.Install(), nil); err != nil {
			t.Fatal(err)
		}
		for _, ih := range c.ControlPlanes() {
			w.Host(ih.Name).Put(templates.BackupDir+"/prod/one/snapshot.db", 0o600, "a backup")
			w.Host(ih.Name).Put(templates.BackupStatePath, 0o600, `{"outcome":"made one"}`)
		}
	})
}
