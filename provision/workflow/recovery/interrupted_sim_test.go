package recovery_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/etcdops"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The other masters already form the new cluster. Recovery finishes without the lost one
// and keeps all writes.
func TestAMasterIsLostBeforeARestoreIsFinished(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	store := snapshot.Options{Directory: from[:strings.LastIndex(from, "/prod/")]}
	for _, at := range []string{"quorum", "start-controllers", "finish"} {
		for _, end := range []string{"replaced", "comes back", "bare"} {
			t.Run(at+", the lost one "+end, func(t *testing.T) {
				fakeclock.Run(t, func(t *testing.T) {
					w := start.World(t, c)
					scenario.KillRestoreAt(t, w, c, dirs[0], from, at)
					token, _ := w.Restored()
					dial := scenario.DialOnlyMasters(w, "cp-1", "cp-2")
					if end == "bare" {
						w.Wipe(c, "cp-3")
						dial = w.Dial
					} else {
						scenario.LoseMasters(w, "cp-3")
					}
					scenario.MoveLeases(w, "cp-3", "cp-1")
					if end == "replaced" {
						for _, way := range []recovery.Way{recovery.WayBackup, recovery.WaySurvivor} {
							_, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], dial, recovery.Options{Way: way, Lost: []string{"cp-3"}, Backup: store}, nil, nil)
							if err == nil || !strings.Contains(err.Error(), "has its quorum") {
								t.Errorf("--way %s: %v", way, err)
							}
						}
					}
					planned := ""
					sess := session.Connect(w.Begin(t.Context(), nil), scenario.WithoutCA(c), dirs[0], dial)
					_, way, err := recovery.Plan(t.Context(), sess, recovery.Options{Backup: store}, func(text string) { planned = text })
					sess.Close()
					if err != nil || way != recovery.WayFinish || !strings.Contains(planned, "resume the interrupted run without cp-3") || strings.Contains(planned, "needs    --lost") {
						t.Errorf("the plan: way %q, error %v\n%s", way, err, planned)
					}
					var said []string
					if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], dial, recovery.Options{Backup: store}, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
						t.Fatal(err)
					}
					if bad := scenario.NotRestoredOnTwo(w, token); bad != "" {
						t.Error(bad)
					}
					if text := strings.Join(said, "\n"); !strings.Contains(text, "ha-install replace INVENTORY cp-3") {
						t.Errorf("output lacks the next command:\n%s", text)
					}
					if end == "comes back" { // still a member, with an unfinished note
						powerOn(w, "cp-3")
						if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{Backup: store}, nil, nil); err != nil {
							t.Fatal(err)
						}
						if now, _ := w.Restored(); now != token || scenario.NotRestored(w, c) != "" {
							t.Errorf("%s after %s; %s", now, token, scenario.NotRestored(w, c))
						}
						return
					}
					powerOn(w, "cp-3")
					w.Wipe(c, "cp-3")
					if _, err := scenario.ReplaceHost(t.Context(), w, scenario.WithoutCA(c), dirs[0], "cp-3", "", nil); err != nil {
						t.Fatalf("replace: %v", err)
					}
					if bad := scenario.NotJoined(w, c); bad != "" {
						t.Error(bad)
					}
				})
			})
		}
	}
}

func TestFinishWithoutALostMasterStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	var state *sim.State
	token := ""
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		scenario.KillRestoreAt(t, w, c, dirs[0], from, "start-api")
		token, _ = w.Restored()
		scenario.LoseMasters(w, "cp-3")
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	f := scenario.Workflow{
		Name: "recover that finishes a restore without a lost master", Cluster: c, Start: state,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1", "cp-2"), recovery.Options{}, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string { return scenario.NotRestoredOnTwo(w, token) },
		About: scenario.NotTheLock,
	}
	f.Everywhere(t)
}

// NOSPACE alarms alone are no reason to rebuild. If a master is lost too, --way survivor
// rebuilds and frees space.
func TestRecoverOfAFullCluster(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.ModifiedState(t, c, scenario.FillEtcd)
	for _, way := range []recovery.Way{recovery.WayNone, recovery.WaySurvivor, recovery.WayBringBack} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Slow = true
			tally, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{Way: way}, nil, nil)
			var conflict *failure.ConflictError
			if !errors.As(err, &conflict) || conflict.Run != "ha-install etcd alarms disarm INVENTORY" || tally.Changed > 0 {
				t.Errorf("--way %q: changed %d, error %v", way, tally.Changed, err)
			}
			if _, _, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(c), etcdops.DisarmAlarms(), nil); err != nil {
				t.Error(err)
			}
			if tally, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil || tally.Changed > 0 {
				t.Errorf("after it: changed %d, error %v", tally.Changed, err)
			}
		})
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		scenario.LoseMasters(w, "cp-3")
		two := scenario.DialOnlyMasters(w, "cp-1", "cp-2")
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], two, recovery.Options{Lost: []string{"cp-3"}}, nil, nil); err == nil || !strings.Contains(err.Error(), "ha-install etcd alarms disarm") {
			t.Errorf("with cp-3 away: %v", err)
		}
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(scenario.WithQuota(c, 32*scenario.MiB)), dirs[0], two, recovery.Options{Way: recovery.WaySurvivor, Lost: []string{"cp-3"}}, nil, nil); err != nil || w.Alarms() != 0 {
			t.Errorf("--way survivor: %d alarms, error %v", w.Alarms(), err)
		}
		if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter", "cp-2 voter"}) {
			t.Errorf("members %q", votes)
		}
	})
}

// No member answers when the way is chosen, but quorum returns before anything stops.
func TestRebuildIsRefusedIfQuorumReturns(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		scenario.KillRestoreAt(t, w, c, dirs[0], from, "try-controllers")
		token, _ := w.Restored()
		scenario.LoseMasters(w, "cp-3")
		scenario.MoveLeases(w, "cp-3", "cp-1")
		kubelets := func(run bool) {
			for _, name := range []string{"cp-1", "cp-2"} {
				w.Host(name).Units["kubelet.service"].Active = run
			}
		}
		kubelets(false)
		o := recovery.Options{Way: recovery.WayBackup, Lost: []string{"cp-3"}, Backup: snapshot.Options{Directory: from[:strings.LastIndex(from, "/prod/")]}}
		_, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1", "cp-2"), o, nil, func(e phase.Event) {
			if e.Kind == phase.Started && e.Phase == "push" {
				kubelets(true)
			}
		})
		if now, _ := w.Restored(); err == nil || !strings.Contains(err.Error(), "has its quorum") || now != token {
			t.Errorf("error %v; of restore %s, it was of %s", err, now, token)
		}
	})
}

func TestAnInterruptedRecoveryContinuesOnlyByItsOwnWay(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	store := snapshot.Options{Directory: from[:strings.LastIndex(from, "/prod/")]}
	for _, row := range []struct{ own, other recovery.Way }{{recovery.WayBackup, recovery.WaySurvivor}, {recovery.WaySurvivor, recovery.WayBackup}} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Slow = true
			scenario.LoseMasters(w, "cp-2", "cp-3")
			run := func(way recovery.Way, killAt string) (phase.Tally, error) {
				ctx, kill := context.WithCancel(t.Context())
				defer kill()
				o := recovery.Options{Way: way, Lost: []string{"cp-2", "cp-3"}, Backup: store}
				return scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), o, nil, func(e phase.Event) {
					if e.Kind == phase.Started && e.Phase == killAt {
						kill()
					}
				})
			}
			if _, err := run(row.own, "start-etcd"); !errors.Is(err, context.Canceled) {
				t.Fatalf("--way %s was not killed: %v", row.own, err)
			}
			tally, err := run(row.other, "")
			if err == nil || tally.Changed > 0 || !strings.Contains(err.Error(), "--way "+string(row.own)+" INVENTORY, which resumes it") {
				t.Errorf("--way %s: changed %d, error %v", row.other, tally.Changed, err)
			}
			if _, err := run(row.own, ""); err != nil {
				t.Errorf("--way %s again: %v", row.own, err)
			}
		})
	}
}
