package renew_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const (
	bloated, compact = 2e9, 1e9
	nearlyFull       = 29 << 20 // KiB, which leave one GiB free
)

func defragmenting() *inventory.Cluster {
	c := scenario.WithoutCA(clusters.Prod())
	c.Spec.Etcd.DefragmentWindow = "00:00-24:00"
	return c
}

func bloat(w *sim.World) { w.Bloat(bloated, compact, compact, 0) }

func defragmenterOn(w *sim.World, c *inventory.Cluster, name string) renew.Timer {
	timer := timerOn(w, c, name)
	timer.TakeLongTurn = turnWith(nil)
	return timer
}

func TestWhenTheTimerDefragments(t *testing.T) {
	t.Parallel()
	c, start := defragmenting(), scenario.ModifiedState(t, clusters.Prod(), bloat)
	const done, waits = "defragmented the database from 2.0 GB to 1.0 GB", "the defragmentation waits "
	type change = func(*sim.World, *renew.Timer)
	file := func(path, content string) change {
		return func(w *sim.World, _ *renew.Timer) { w.Host("cp-2").Put(path, 0o600, content) }
	}
	sized := func(size, inUse, quota int64) change {
		return func(w *sim.World, _ *renew.Timer) { w.Bloat(size, inUse, inUse, quota) }
	}
	for name, row := range map[string]struct {
		is           change
		outcome, err string
	}{
		"half of the database is free":   {outcome: done},
		"a tenth is free":                {is: sized(2e9, 18e8, 0), outcome: "the database has 2.0 GB, of which 200 MB are free"},
		"half of a small one is free":    {is: sized(1e8, 5e7, 0), outcome: "the database has 100 MB"},
		"little is free, near the quota": {is: sized(1e9, 95e7, 12e8), outcome: "defragmented"},
		"the window is closed": {is: func(_ *sim.World, timer *renew.Timer) {
			timer.Config.DefragmentWindow = time.Now().UTC().Add(2*time.Hour).Format("15:04-") + time.Now().UTC().Add(4*time.Hour).Format("15:04")
		}},
		"another master has the turn": {outcome: waits + "for its turn",
			is: func(_ *sim.World, timer *renew.Timer) { timer.TakeLongTurn = turnWith(schedule.ErrTaken) }},
		"an operator works": {outcome: waits + "for ops@laptop", is: func(w *sim.World, _ *renew.Timer) {
			h, _ := w.Dial(context.Background(), c, clusters.Host(c, "cp-2"), "")
			_, _ = h.Lock(context.Background(), host.Holder{Operation: "one", Operator: "ops@laptop"}, host.LockHooks{})
		}},
		"a restore is unfinished": {is: file(state.RestoreRecord.Path, `{"verb":"restore"}`), outcome: waits + "because a restore is unfinished"},
		"another master is in maintenance": {outcome: waits + "because cp-3",
			is: file(state.MaintenanceRecord.Path, `{"version":1,"serial":1,"hosts":[{"host":"cp-3"}]}`)},
		"another master is off": {is: func(w *sim.World, _ *renew.Timer) { w.Destroy("cp-3") }, err: "1 of 3 voters would be healthy"},
		"another API server crashes": {err: "the API server of cp-1 is not ready",
			is: func(w *sim.World, _ *renew.Timer) {
				w.Host("cp-1").Rejects = map[string]string{"kube-apiserver": "kube-apiserver"}
			}},
		"the disk is too full":                    {is: func(w *sim.World, _ *renew.Timer) { w.Host("cp-2").Filled = nearlyFull }, err: "and needs 1.2 GB"},
		"the host now belongs to another cluster": {is: func(_ *sim.World, timer *renew.Timer) { timer.Config.Cluster = "former" }, err: "cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				timer, ctx := defragmenterOn(w, c, "cp-2"), w.Begin(t.Context(), nil)
				if row.is != nil {
					row.is(w, &timer)
				}
				before := w.Databases()
				outcome, err := timer.Run(ctx, &phase.Runner{})
				state, _ := schedule.ReadRenewalState(timer.State)
				record := state.Defragmentation
				if !strings.HasPrefix(outcome, row.outcome) || (err == nil) != (row.err == "") || !strings.Contains(record.Err, row.err) || state.Err != "" {
					t.Errorf("outcome %q, error %v, recorded %+v", outcome, err, state)
				}
				shrinks, after := strings.HasPrefix(row.outcome, "defragmented"), w.Databases()
				if shrinks != (after["cp-2"] < before["cp-2"]) || shrinks == record.Began.IsZero() || after["cp-1"] != before["cp-1"] || len(w.Violations()) > 0 {
					t.Errorf("the databases had %v, and have %v; recorded %+v; %q", before, after, record, w.Violations())
				}
			})
		})
	}
}

// apply installs the timer without autoRenew. A failure shows in status until the member is defragmented.
func TestTheLifeOfADefragmentWindow(t *testing.T) {
	t.Parallel()
	c, dir := defragmenting(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		timer := defragmenterOn(w, c, "cp-1")
		warns := func(when, want string) {
			t.Helper()
			if state, err := os.ReadFile(timer.State); err == nil {
				w.Host("cp-1").Put(templates.RenewalStatePath, 0o600, strings.TrimSpace(string(state)))
			}
			_, got, _ := strings.Cut(scenario.Warnings(t.Context(), w, c), "cp-1: automatic ")
			if !strings.HasPrefix(got, want) || want == "" && got != "" {
				t.Errorf("%s: %q, want %q", when, got, want)
			}
		}
		ticks := func(when, want string) {
			t.Helper()
			if outcome, err := tick(t.Context(), w, timer, nil); !strings.HasPrefix(outcome, want) || want == "" && outcome != "" {
				t.Errorf("%s: %q, %v", when, outcome, err)
			}
		}
		warns("before apply", "defragmentation of etcd: its timer is missing")
		scenario.MustApply(t, w, c, dir)
		warns("after apply", "")
		if config := string(w.Host("cp-3").Files[templates.RenewalConfigPath].Content); !strings.Contains(config, `"noRenewal": true`) {
			t.Errorf("cp-3 would renew its certificates unasked: %s", config)
		}
		bloat(w)
		w.Host("cp-1").Filled = nearlyFull
		ticks("on a full disk", "")
		warns("on a full disk", "defragmentation of etcd: cp-1 has 1.1 GB free")
		w.Host("cp-1").Filled = 0
		ticks("with space", "defragmented")
		warns("with space", "")
		bloat(w)
		ticks("in the same window", "")
		time.Sleep(day)
		ticks("in the next", "defragmented")
	})
}

func TestDefragmentingStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := defragmenting()
	scenario.Workflow{
		Name: "the timer's defragmentation", Cluster: c, Start: scenario.ModifiedState(t, clusters.Prod(), bloat),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			timer := defragmenterOn(w, c, "cp-2")
			timer.State = filepath.Join(t.TempDir(), "state.json") // as in a new window, which allows another attempt
			_, err := tick(ctx, w, timer, cut)
			return err
		},
		Wrong: func(w *sim.World) string {
			w.WaitForHosts()
			if size := w.Databases()["cp-2"]; size != compact {
				return fmt.Sprint("the database of cp-2 has ", size, " bytes")
			}
			return scenario.Unfinished(w, scenario.WithoutCA(clusters.Prod()))
		},
		About: scenario.NotTheLock,
	}.Everywhere(t)
}

func TestWithoutAWindowTheTimerDefragmentsNearTheQuota(t *testing.T) {
	t.Parallel()
	c, start := clusters.WithCertificates(scenario.WithoutCA(clusters.Prod()), ""), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		timer := defragmenterOn(w, c, "cp-2")
		for _, step := range []struct {
			name        string
			size, inUse int64
			after       time.Duration
			shrinks     bool
		}{
			{"far from the quota", 15e8, 1e8, 0, false},
			{"near it, with little to free", 17e8, 16e8, 0, false},
			{"near it", 17e8, 1e9, 0, true},
			{"again at once", 17e8, 1e9, 0, false},
			{"again after an hour", 17e8, 1e9, time.Hour, true},
		} {
			time.Sleep(step.after)
			w.Bloat(step.size, step.inUse, step.inUse, 2e9)
			outcome, err := tick(t.Context(), w, timer, nil)
			if shrunk := w.Databases()["cp-2"] < step.size; err != nil || shrunk != step.shrinks || len(w.Violations()) > 0 {
				t.Errorf("%s: %q, %v; %q", step.name, outcome, err, w.Violations())
			}
		}
	})
}

func TestTheTimersEndAnAlarmWithoutALease(t *testing.T) {
	t.Parallel()
	c, start := clusters.WithCertificates(scenario.WithoutCA(clusters.Prod()), ""), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		ticks := func(name, want string, alarms int) {
			t.Helper()
			timer := timerOn(w, c, name)
			timer.TakeLongTurn = turnWith(errors.New("database space exceeded"))
			outcome, err := tick(t.Context(), w, timer, nil)
			if !strings.Contains(fmt.Sprint(outcome, err), want) || w.Alarms() != alarms || len(w.Violations()) > 0 {
				t.Errorf("%s: %q, %v, want %q; %d alarms; %q", name, outcome, err, want, w.Alarms(), w.Violations())
			}
		}
		w.Bloat(2e9, 2e9, 2e9, 2e9, "cp-2")
		ticks("cp-1", "delete objects", 1)
		w.Bloat(2e9, 2e9, compact, 2e9, "cp-2")
		ticks("cp-2", "waits for cp-1", 1)
		w.Host("cp-1").Filled = nearlyFull
		ticks("cp-1", "free some space", 1)
		w.Host("cp-1").Filled = 0
		ticks("cp-1", "from 2.0 GB to 1.0 GB", 1)
		ticks("cp-1", "waits for cp-2", 1)
		ticks("cp-2", "from 2.0 GB to 1.0 GB", 1)
		ticks("cp-3", "cleared the NOSPACE alarm", 0)
	})
}
