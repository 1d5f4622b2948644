package restore_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// killAndLoseData kills a restore when phase at starts, then deletes the named masters'
// data.
func killAndLoseData(t *testing.T, w *sim.World, c *inventory.Cluster, dir, from, at string, names ...string) (token string) {
	t.Helper()
	scenario.KillRestoreAt(t, w, c, dir, from, at)
	token, _ = w.Restored()
	for _, name := range names {
		w.LoseData(name)
		scenario.MoveLeases(w, name, "cp-1")
	}
	return token
}

// The member has voted, so it must not return under the same ID with only the snapshot's
// data.
func TestAMasterLosesItsDataBeforeARestoreIsFinished(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	for _, at := range []string{"quorum", "start-api"} {
		t.Run("no client was served, "+at, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				before := killAndLoseData(t, w, c, dirs[0], from, at, "cp-3")
				if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil); err != nil {
					t.Fatal(err)
				}
				if bad := append(w.Violations(), scenario.NotRestored(w, c)); strings.Join(bad, "") != "" {
					t.Errorf("%q", bad)
				}
				if now, _ := w.Restored(); now == before {
					t.Error("the member IDs were reused although one member lost its data")
				}
			})
		})
	}
	for _, at := range []string{"start-controllers", "finish"} {
		t.Run("clients may have written, "+at, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				token := killAndLoseData(t, w, c, dirs[0], from, at, "cp-3")
				var conflict *failure.ConflictError
				tally, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil)
				if !errors.As(err, &conflict) || !strings.HasPrefix(conflict.What, "cp-3 has lost its new data") || !strings.Contains(conflict.Run, "ha-install recover INVENTORY") || tally.Changed > 0 {
					t.Fatalf("restore: changed %d, error %v", tally.Changed, err)
				}
				var said []string
				if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
					t.Fatalf("recover: %v", err)
				}
				if bad := append(w.Violations(), scenario.NotRestoredOnTwo(w, token)); strings.Join(bad, "") != "" {
					t.Errorf("%q", bad)
				}
				if text := strings.Join(said, "\n"); !strings.Contains(text, "ha-install replace INVENTORY cp-3") {
					t.Errorf("output lacks the next command:\n%s", text)
				}
				if _, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(c), dirs[0], "cp-3", "", nil); err != nil {
					t.Fatalf("replace: %v", err)
				}
				if bad := append(w.Violations(), scenario.NotJoined(w, c)); strings.Join(bad, "") != "" {
					t.Errorf("%q", bad)
				}
			})
		})
	}
	t.Run("two of three, and clients may have written", func(t *testing.T) {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			before := killAndLoseData(t, w, c, dirs[0], from, "try-controllers", "cp-2", "cp-3")
			if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil); err == nil || !strings.Contains(err.Error(), "cp-2, cp-3 has lost") {
				t.Errorf("restore: %v", err)
			}
			var said []string
			if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
				t.Fatalf("recover: %v", err)
			}
			if bad := append(w.Violations(), scenario.NotRestored(w, c)); strings.Join(bad, "") != "" {
				t.Errorf("%q", bad)
			}
			if now, _ := w.Restored(); now == before || !strings.Contains(strings.Join(said, "\n"), "way      survivor: cp-1 has its data") {
				t.Errorf("the cluster is of restore %s:\n%s", now, strings.Join(said, "\n"))
			}
		})
	})
}

// TestResumeAfterDataLossStoppedAnywhere covers both ways to continue: restore and recover.
func TestResumeAfterDataLossStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	left := func(at string) (state *sim.State, token string) {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			token = killAndLoseData(t, w, c, dirs[0], from, at, "cp-3")
			w.Begin(t.Context(), nil)
			state = w.Keep()
		})
		return state, token
	}
	quiet, _ := left("start-api")
	restart := restoring("restore of which one new member has lost its data", c, quiet, dirs[0], from)
	restart.About = scenario.NotTheLock
	restart.Everywhere(t)

	serving, token := left("start-controllers")
	without := scenario.Workflow{
		Name: "recover that finishes a restore without a master that has lost its data", Cluster: c, Start: serving,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string {
			wrong := scenario.NotRestoredOnTwo(w, token)
			if _, noted := w.Host("cp-3").Files[state.RestoreRecord.Path]; noted || slices.Contains(w.Foreign(), "cp-3") {
				wrong += "; cp-3 still takes part"
			}
			return wrong
		},
		About: scenario.NotTheLock,
	}
	without.Everywhere(t)
}
