package etcdops_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/etcdops"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// bloated makes the databases consist mostly of free space.
func bloated(w *sim.World) { w.Bloat(100*scenario.MiB, 20*scenario.MiB, 20*scenario.MiB, 0) }

func TestDefragmentStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), bloated)
	scenario.Maintaining("etcd defragment", c, start, etcdops.Defragment(false), func(w *sim.World) string { return scenario.OversizedDatabase(w, 20*scenario.MiB) }).Everywhere(t)
}

func TestDisarmStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), scenario.FillEtcd)
	scenario.Maintaining("etcd alarms disarm", c, start, etcdops.DisarmAlarms(), scenario.SpaceNotFreed).Everywhere(t)
}

func TestMoveLeaderStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	to := ""
	fakeclock.Run(t, func(t *testing.T) {
		if w := start.World(t, c); w.Leader() != "cp-3" {
			to = "cp-3"
		} else {
			to = "cp-2"
		}
	})
	f := scenario.Maintaining("etcd move-leader", c, start, etcdops.MoveLeader(to), func(w *sim.World) string {
		if now := w.Leader(); now != to {
			return now + " leads"
		}
		return ""
	})
	f.Everywhere(t)
}

func TestDefragmentReportsSizesAndSkipsSmallGains(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	plain := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, row := range map[string]struct {
		bloat   func(*sim.World)
		all     bool
		changed int
		said    []string
	}{
		"much is free":                           {bloated, false, 6, []string{"cp-1: the database had 105 MB, it has 21 MB", "cp-2: the database had", "cp-3: the database had"}},
		"almost nothing is free":                 {func(*sim.World) {}, false, 0, []string{"cp-1: the database has 1.0 MB, of which 524 kB are free: left as it is (--all does it anyway)"}},
		"with --all":                             {func(*sim.World) {}, true, 6, []string{"cp-3: the database had 1.0 MB, it has 524 kB"}},
		"many bytes are free, but a small share": {func(w *sim.World) { w.Bloat(1000*scenario.MiB, 900*scenario.MiB, 900*scenario.MiB, 0) }, false, 0, []string{"left as it is"}},
		"a tenth, and it is nearly at its quota": {func(w *sim.World) { w.Bloat(95*scenario.MiB, 84*scenario.MiB, 84*scenario.MiB, 100*scenario.MiB) }, false, 6, nil},
		"nearly at its quota":                    {func(w *sim.World) { w.Bloat(99*scenario.MiB, 20*scenario.MiB, 20*scenario.MiB, 100*scenario.MiB) }, false, 6, nil},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := plain.World(t, c)
				row.bloat(w)
				tally, said, err := scenario.RunWorkflow(t.Context(), w, c, etcdops.Defragment(row.all), nil)
				if err != nil || tally.Changed != row.changed {
					t.Errorf("changed %d, error %v", tally.Changed, err)
				}
				for _, want := range row.said {
					if !strings.Contains(said, want) {
						t.Errorf("%q is not in:\n%s", want, said)
					}
				}
				if bad := append(w.Violations(), w.Drained()...); len(bad) > 0 {
					t.Errorf("%q", bad)
				}
			})
		})
	}
}

func TestDisarmRefusesIfNoSpaceWasFreed(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) {
		w.Bloat(33*scenario.MiB, 32*scenario.MiB, 31*scenario.MiB, 32*scenario.MiB, "cp-2")
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		var refused *quorum.Error
		_, _, err := scenario.RunWorkflow(t.Context(), w, c, etcdops.DisarmAlarms(), nil)
		if !errors.As(err, &refused) || !strings.Contains(refused.Reason, "still has 33 MB of a quota of 34 MB") || !strings.Contains(refused.Run, "delete") {
			t.Errorf("error %v", err)
		}
		if bad := append(w.Violations(), w.Drained()...); w.Alarms() != 1 || len(bad) > 0 {
			t.Errorf("%d alarms, %q", w.Alarms(), bad)
		}
		// After the operator deletes unneeded objects, the same command finishes.
		w.Bloat(33*scenario.MiB, 31*scenario.MiB, 3*scenario.MiB, 32*scenario.MiB, "cp-2")
		tally, said, err := scenario.RunWorkflow(t.Context(), w, c, etcdops.DisarmAlarms(), nil)
		if err != nil || w.Alarms() != 0 || !strings.Contains(said, "cp-2: the database had 35 MB, it has 3.1 MB") {
			t.Errorf("changed %d, %d alarms, error %v\n%s", tally.Changed, w.Alarms(), err, said)
		}
	})
}

// No member may be defragmented twice, because clients wait each time.
func TestDisarmResumes(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), scenario.FillEtcd)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		last := w.Leader() // the leader is defragmented last
		_, _, err := scenario.RunWorkflow(t.Context(), w, c, etcdops.DisarmAlarms(), &sim.Cut{Host: last, Name: "etcd defragment", Nth: 1, When: sim.Before, Fault: sim.Fails})
		if err == nil || w.Alarms() != 2 || len(w.Drained()) > 0 {
			t.Errorf("%d alarms, drained %q, error %v", w.Alarms(), w.Drained(), err)
		}
		_, _, err = scenario.RunWorkflow(t.Context(), w, c, etcdops.DisarmAlarms(), nil)
		if text := scenario.SpaceNotFreed(w); err != nil || text != "" || len(w.Violations()) > 0 {
			t.Errorf("%s, %q, error %v", text, w.Violations(), err)
		}
		turns := map[string]int{}
		for _, call := range w.Trace() {
			if call.Name == "etcd defragment" {
				turns[call.Host]++
			}
		}
		if want := map[string]int{last: 1}; !maps.Equal(turns, want) {
			t.Errorf("the second run defragmented %v, want %v", turns, want)
		}
	})
}

func TestAlarmsThatAreNotForThisVerb(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), scenario.FillEtcd)
	for name, row := range map[string]struct {
		workflow session.Workflow
		corrupt  string
		want     []string
	}{
		"defragment under NOSPACE":      {etcdops.Defragment(false), "", []string{"cp-1 (member", "a NOSPACE alarm", "ha-install etcd alarms disarm"}},
		"defragment all under NOSPACE":  {etcdops.Defragment(true), "", []string{"ha-install etcd alarms disarm"}},
		"disarm where one has diverged": {etcdops.DisarmAlarms(), "cp-2", []string{"cp-2 (member", "a CORRUPT alarm", "ha-install replace INVENTORY cp-2"}},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				if row.corrupt != "" {
					w.Corrupt(row.corrupt)
				}
				before := w.Databases()
				_, _, err := scenario.RunWorkflow(t.Context(), w, c, row.workflow, nil)
				for _, want := range row.want {
					if err == nil || !strings.Contains(err.Error(), want) {
						t.Errorf("%q is not in: %v", want, err)
					}
				}
				if bad := append(w.Violations(), w.Drained()...); !maps.Equal(w.Databases(), before) || w.Alarms() != 2 || len(bad) > 0 {
					t.Errorf("%v, %d alarms, %q", w.Databases(), w.Alarms(), bad)
				}
			})
		})
	}
}

func TestMaintenanceIsRefusedWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), bloated)
	for name, what := range map[string]session.Workflow{"defragment": etcdops.Defragment(false), "move-leader": etcdops.MoveLeader("cp-3")} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				for _, host := range []string{"cp-2", "cp-3"} {
					w.Host(host).EtcdDown = true
				}
				before := w.Databases()
				var noQuorum *quorum.Error
				var unhealthy *gate.UnhealthyError
				_, _, err := scenario.RunWorkflow(t.Context(), w, c, what, nil)
				if !errors.As(err, &noQuorum) && !errors.As(err, &unhealthy) {
					t.Errorf("error %v", err)
				}
				if now := w.Databases(); fmt.Sprint(now) != fmt.Sprint(before) || len(w.Violations()) > 0 || len(w.Drained()) > 0 {
					t.Errorf("%v, %q, %q", now, w.Violations(), w.Drained())
				}
			})
		})
	}
}

func TestMoveLeaderChoosesAndRefuses(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		before := w.Leader()
		if _, _, err := scenario.RunWorkflow(t.Context(), w, c, etcdops.MoveLeader(""), nil); err != nil || w.Leader() == before || w.Leader() == "" {
			t.Errorf("%s led, %s leads, error %v", before, w.Leader(), err)
		}
		now := w.Leader()
		if tally, _, err := scenario.RunWorkflow(t.Context(), w, c, etcdops.MoveLeader(now), nil); err != nil || tally.Changed != 0 {
			t.Errorf("to the current leader: changed %d, error %v", tally.Changed, err)
		}
		for host, want := range map[string]string{"w-1": "w-1 is not a master in the inventory", "nobody": "nobody is not a master"} {
			var conflict *failure.ConflictError
			if _, _, err := scenario.RunWorkflow(t.Context(), w, c, etcdops.MoveLeader(host), nil); !errors.As(err, &conflict) || !strings.Contains(conflict.What, want) {
				t.Errorf("to %s: error %v", host, err)
			}
		}
	})
}

func TestMaintenanceIsPlanned(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	plain := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, row := range map[string]struct {
		workflow session.Workflow
		bloat    func(*sim.World)
		want     []string // all that would change
	}{
		"defragment":            {etcdops.Defragment(false), bloated, []string{"cp-1: defragment", "cp-1: readmit", "cp-2: defragment", "cp-2: readmit", "cp-3: defragment", "cp-3: readmit"}},
		"nothing to defragment": {etcdops.Defragment(false), func(*sim.World) {}, nil},
		"disarm":                {etcdops.DisarmAlarms(), scenario.FillEtcd, []string{"compact", "cp-1: defragment", "cp-1: readmit", "cp-2: defragment", "cp-2: readmit", "cp-3: defragment", "cp-3: readmit", "disarm"}},
		"no alarm to disarm":    {etcdops.DisarmAlarms(), bloated, nil},
		"move-leader":           {etcdops.MoveLeader(""), bloated, []string{"move-leader"}},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := plain.World(t, c)
				row.bloat(w)
				plan, err := scenario.PlanBy(t.Context(), t, w, c, "", func(ctx context.Context, sess *session.Session) (session.Plan, error) {
					return row.workflow.Plan(ctx, sess, nil)
				})
				if err != nil {
					t.Fatal(err)
				}
				if got := scenario.InState(plan, phase.ToChange); !slices.Equal(got, row.want) {
					t.Errorf("%q, want %q", got, row.want)
				}
			})
		})
	}
}

func TestMembersAreListedWithDatabasesAndAlarms(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) {
		w.Bloat(33*scenario.MiB, 20*scenario.MiB, 20*scenario.MiB, 32*scenario.MiB, "cp-3")
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		sess := session.Connect(t.Context(), c, "", w.Dial)
		defer sess.Close()
		all := status.ListEtcdMembers(t.Context(), sess)
		if all.State != quorum.Degraded || len(all.Members) != 3 || len(all.Alarms) != 1 || all.Alarms[0].Host != "cp-3" || !strings.Contains(all.Alarms[0].Remedy, "etcd alarms disarm") {
			t.Errorf("%+v", all)
		}
		for i, m := range all.Members {
			if m.Host != fmt.Sprintf("cp-%d", i+1) || m.DBSize != 33*scenario.MiB || m.DBInUse != 20*scenario.MiB || m.DBQuota != 32*scenario.MiB || m.Behind != 0 || (len(m.Alarms) == 1) != (m.Host == "cp-3") {
				t.Errorf("%+v", m)
			}
		}
	})
}

func TestMoveLeaderIsRefusedWithoutQuorum(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, to := range map[string]string{"to one that is not there": "cp-3", "to any": "", "to the one that is left": "cp-1"} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				for _, host := range []string{"cp-2", "cp-3"} {
					w.Host(host).EtcdDown = true
				}
				var noQuorum *quorum.Error
				var unhealthy *gate.UnhealthyError
				if _, _, err := scenario.RunWorkflow(t.Context(), w, c, etcdops.MoveLeader(to), nil); !errors.As(err, &noQuorum) && !errors.As(err, &unhealthy) {
					t.Errorf("error %v", err)
				}
				for _, call := range w.Trace() {
					if call.Name == "etcd move leader" {
						t.Errorf("%s was asked to move leadership", call.Host)
					}
				}
			})
		})
	}
}

func TestMoveLeaderIsPlanned(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for to, want := range map[string]string{"": "move-leader", w.Leader(): ""} {
			plan, err := scenario.PlanBy(t.Context(), t, w, c, "", func(ctx context.Context, sess *session.Session) (session.Plan, error) {
				return etcdops.MoveLeader(to).Plan(ctx, sess, nil)
			})
			if got := strings.Join(scenario.InState(plan, phase.ToChange), " "); err != nil || got != want {
				t.Errorf("to %q: %q, error %v", to, got, err)
			}
		}
	})
}

func TestMembersIncludeAnUnreachableHost(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Destroy("cp-2")
		sess := session.Connect(t.Context(), c, "", w.Dial)
		defer sess.Close()
		all := status.ListEtcdMembers(t.Context(), sess)
		if all.State != quorum.Degraded || len(all.Members) != 3 || all.Leader == "" || all.Quorum.Healthy != 2 || len(all.Alarms) != 0 {
			t.Errorf("%+v", all)
		}
		for i, m := range all.Members {
			there := m.Host != "cp-2"
			if m.Host != fmt.Sprintf("cp-%d", i+1) || m.Role != quorum.Voter || m.Healthy != there || (m.DBSize > m.DBInUse && m.DBInUse > 0 && m.DBQuota > 0 && m.Version != "") != there || (m.Why == "") != there {
				t.Errorf("%+v", m)
			}
		}
	})
}
