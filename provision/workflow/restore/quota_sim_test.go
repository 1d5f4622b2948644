package restore_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/etcdops"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// fullAndBackedUp returns a cluster at its quota with kept bytes of live data, and its
// backup.
func fullAndBackedUp(t *testing.T, c *inventory.Cluster, dir string, kept int64, alarmed ...string) (*sim.State, string) {
	t.Helper()
	start, from := scenario.BackedUpCluster(t, c, dir)
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Bloat(33*scenario.MiB, 33*scenario.MiB, kept, 32*scenario.MiB, alarmed...)
		state = w.Keep()
	})
	return state, from
}

func TestRestoreOfAFullDatabaseStoppedAnywhere(t *testing.T) {
	t.Parallel()
	restoreOfAFullDatabase(t).Everywhere(t)
}

// Defragmentation waits until the member votes again.
func TestLeaderIsIsolatedBeforeDefragmentation(t *testing.T) {
	t.Parallel()
	restoreOfAFullDatabase(t).InjectFaults(t, func(trace []sim.Call) []sim.Cut {
		return slices.DeleteFunc(scenario.FaultsOf(trace)[sim.Isolates], func(c sim.Cut) bool { return c.Name != "etcd move leader" })
	})
}

func restoreOfAFullDatabase(t *testing.T) scenario.Workflow {
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := fullAndBackedUp(t, c, dirs[0], 5*scenario.MiB, "cp-1", "cp-3")
	f := restoring("restore of a full database", scenario.WithQuota(c, 32*scenario.MiB), start, dirs[0], from)
	f.About = func(c sim.Call) bool { return scenario.NotTheLock(c) && !strings.Contains(c.Name, "/api") }
	restored := f.Wrong
	f.Wrong = func(w *sim.World) string { return strings.TrimSpace(restored(w) + " " + scenario.SpaceNotFreed(w)) }
	return f
}

// The database stays full after compaction and defragmentation. The same command resumes
// once the inventory raises the quota.
func TestRestoreAboveQuota(t *testing.T) {
	t.Parallel()
	for says, alarmed := range map[string][]string{"with an alarm": {"cp-2"}, "without one": nil} {
		t.Run(says, func(t *testing.T) {
			c, dirs := clusters.Prod(), scenario.BaseDirs(t)
			start, from := fullAndBackedUp(t, c, dirs[0], 33*scenario.MiB, alarmed...)
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				small := scenario.WithQuota(c, 32*scenario.MiB)
				for range 2 {
					_, err := scenario.RestoreAll(t.Context(), w, small, dirs[0], restore.Options{From: from}, nil, nil)
					var refused *quorum.Error
					if !errors.As(err, &refused) || !strings.Contains(refused.Reason, "still has 35 MB of 34 MB") || !strings.Contains(refused.Run, "raise quota-backend-bytes in the inventory") {
						t.Fatalf("error %v", err)
					}
				}
				if _, err := scenario.RestoreAll(t.Context(), w, scenario.WithQuota(c, 64*scenario.MiB), dirs[0], restore.Options{From: from}, nil, nil); err != nil {
					t.Fatalf("with a larger quota: %v", err)
				}
				if bad := append(w.Violations(), scenario.NotRestored(w, c)); strings.Join(bad, "") != "" || w.Alarms() != 0 {
					t.Errorf("%q, %d alarms", bad, w.Alarms())
				}
			})
		})
	}
}

func TestPlanWarnsOfLoweredQuota(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Bloat(scenario.MiB, scenario.MiB, scenario.MiB, 16<<30)
		sess := session.Connect(w.Begin(t.Context(), nil), c, dirs[0], w.Dial)
		defer sess.Close()
		var told string
		if _, err := restore.Workflow(restore.Options{From: from, Backup: scenario.BackupsIn(w)}).Plan(t.Context(), sess, func(text string) { told = text }); err != nil {
			t.Fatal(err)
		}
		if want := "etcd of cp-2 runs with a quota of 17 GB; it will have 8.6 GB"; !strings.Contains(told, want) {
			t.Errorf("%q is not in:\n%s", want, told)
		}
		scenario.LoseMasters(w, "cp-2", "cp-3")
		scenario.CheckRecoveryPlan(t, w, c, dirs[0], scenario.DialOnlyMasters(w, "cp-1"), "etcd of cp-1 runs with a quota of 17 GB")
	})
}

// The restore is unfinished but its cluster serves, so `etcd alarms disarm` must be
// allowed.
func TestARestoreThatFillsUpWhileItServes(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		small := scenario.WithQuota(c, 32*scenario.MiB)
		_, err := scenario.RestoreAll(ctx, w, small, dirs[0], restore.Options{From: from}, nil, func(e phase.Event) {
			if e.Kind == phase.Started && e.Phase == "try-controllers" {
				kill()
			}
		})
		if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		w.Bloat(33*scenario.MiB, 33*scenario.MiB, 32*scenario.MiB, 32*scenario.MiB, "cp-1", "cp-2") // too much live data to free
		_, err = scenario.RestoreAll(t.Context(), w, small, dirs[0], restore.Options{From: from}, nil, nil)
		var refused *quorum.Error
		if !errors.As(err, &refused) || !strings.Contains(refused.Run, "delete unneeded objects") || !strings.Contains(refused.Run, "ha-install etcd alarms disarm") {
			t.Fatalf("error %v", err)
		}
		w.Bloat(33*scenario.MiB, 31*scenario.MiB, 3*scenario.MiB, 32*scenario.MiB, "cp-2") // some were deleted
		if _, _, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(small), etcdops.DisarmAlarms(), nil); err != nil || w.Alarms() != 0 {
			t.Fatalf("%d alarms, error %v", w.Alarms(), err)
		}
		if _, err := scenario.RestoreAll(t.Context(), w, small, dirs[0], restore.Options{From: from}, nil, nil); err != nil || scenario.NotRestored(w, c) != "" {
			t.Errorf("%v, %s", err, scenario.NotRestored(w, c))
		}
	})
}
