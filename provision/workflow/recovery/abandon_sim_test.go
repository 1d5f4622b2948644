package recovery_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// requireRollBack runs recover and checks that the old cluster is back and accepts apply.
func requireRollBack(t *testing.T, w *sim.World, c *inventory.Cluster, dir string, o recovery.Options) {
	t.Helper()
	if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dir, w.Dial, o, nil, nil); err != nil {
		t.Fatal(err)
	}
	if bad := append(w.Violations(), notRolledBack(w, c)); strings.Join(bad, "") != "" {
		t.Errorf("%q", bad)
	}
	if tally, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dir, w.Dial, recovery.Options{}, nil, nil); err != nil || tally.Changed > 0 {
		t.Errorf("a second recovery changed %d, error %v", tally.Changed, err)
	}
	if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dir, nil, nil); err != nil {
		t.Errorf("apply after it: %v", err)
	}
}

// killAfterSurvivorStops kills a recovery after it stopped cp-1, the only survivor. Then it
// powers the other masters on.
func killAfterSurvivorStops(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	cut := sim.Cut{Host: "cp-1", Name: "step restore-stop-1", Nth: 1, When: sim.After, Fault: sim.Dies}
	if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dir, scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, &cut, nil); err == nil || !w.CutReached() {
		t.Fatalf("it was not killed: %v", err)
	}
	w.WaitForHosts()
	powerOn(w, "cp-2", "cp-3")
}

// A rebuild was interrupted, and the old cluster has quorum again. Its writes must survive.
func TestRecoverKeepsOldClusterWithQuorum(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	started := func(w *sim.World, names ...string) {
		for _, name := range names {
			if err := w.Host(name).RollBack(layout.ParkedManifestDir, ""); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, row := range []struct {
		says  string
		begin func(t *testing.T, w *sim.World)
	}{
		{"a recovery has stopped the survivor, and the others get power again", func(t *testing.T, w *sim.World) {
			scenario.LoseMasters(w, "cp-2", "cp-3")
			killAfterSurvivorStops(t, w, c, dirs[0])
		}},
		{"a restore has stopped all, and two run again", func(t *testing.T, w *sim.World) {
			scenario.KillRestoreAt(t, w, c, dirs[0], from, "exchange")
			started(w, "cp-1", "cp-2")
		}},
		{"a restore has given all new data, and two run again with their old data", func(t *testing.T, w *sim.World) {
			scenario.KillRestoreAt(t, w, c, dirs[0], from, "start-etcd")
			for _, name := range []string{"cp-1", "cp-2"} {
				h := w.Host(name)
				h.Rename(layout.EtcdMemberDir, "/root/new")
				token := strings.Fields(strings.SplitN(string(h.RestoreFacts()), "\nkept ", 2)[1])[0]
				if err := h.RollBack(layout.ParkedManifestDir, token); err != nil {
					t.Fatal(err)
				}
			}
		}},
		{"a restore has stopped one", func(t *testing.T, w *sim.World) {
			scenario.KillRestoreAt(t, w, c, dirs[0], from, "exchange")
			started(w, "cp-2", "cp-3")
		}},
		{"a restore has stopped nothing", func(t *testing.T, w *sim.World) {
			scenario.KillRestoreAt(t, w, c, dirs[0], from, "unpack")
		}},
	} {
		for _, way := range []recovery.Way{recovery.WayNone, recovery.WayBringBack} {
			t.Run(row.says+", --way "+string(way), func(t *testing.T) {
				fakeclock.Run(t, func(t *testing.T) {
					w := start.World(t, c)
					w.Slow = true
					row.begin(t, w)
					requireRollBack(t, w, c, dirs[0], recovery.Options{Way: way})
				})
			})
		}
	}
}

// A restore can be rolled back until a new member has started.
func TestBringBackRollsBackARestore(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	for _, at := range []string{"push", "unpack", "stop", "exchange", "start-etcd"} {
		t.Run(at, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				scenario.KillRestoreAt(t, w, c, dirs[0], from, at)
				requireRollBack(t, w, c, dirs[0], recovery.Options{Way: recovery.WayBringBack})
				if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil); err != nil || scenario.NotRestored(w, c) != "" {
					t.Errorf("a restore after it: %v, %s", err, scenario.NotRestored(w, c))
				}
			})
		})
	}
	t.Run("too late", func(t *testing.T) {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			scenario.KillRestoreAt(t, w, c, dirs[0], from, "start-api")
			tally, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{Way: recovery.WayBringBack}, nil, nil)
			if err == nil || !strings.Contains(err.Error(), "can no longer be rolled back") || tally.Changed > 0 {
				t.Errorf("changed %d, error %v", tally.Changed, err)
			}
		})
	})
}

// The master was lost while its data was being swapped, or just after.
func TestMasterReturnsFromAbandonedRestore(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	for _, last := range []string{"move aside " + layout.EtcdMemberDir, "sh ..."} {
		for _, kept := range []bool{true, false} {
			t.Run(last, func(t *testing.T) {
				fakeclock.Run(t, func(t *testing.T) {
					w := start.World(t, c)
					scenario.KillRestoreAt(t, w, c, dirs[0], from, "exchange")
					h := w.Host("cp-3")
					var token string
					for p := range h.Files {
						if rest, ok := strings.CutPrefix(p, "/var/lib/etcd/restore-"); ok {
							token, _, _ = strings.Cut(rest, "/")
						}
					}
					if kept {
						h.MarkKept(token)
					}
					h.Rename(layout.EtcdMemberDir, layout.EtcdMemberDir+".ha-install-before")
					if last == "sh ..." {
						if err := h.SwapData(token); err != nil {
							t.Fatal(err)
						}
					}
					scenario.LoseMasters(w, "cp-3")
					if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1", "cp-2"), recovery.Options{}, nil, nil); err != nil {
						t.Fatal(err)
					}
					powerOn(w, "cp-3")
					if kept {
						requireRollBack(t, w, c, dirs[0], recovery.Options{})
						return
					}
					var said []string
					if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
						t.Fatal(err)
					}
					if text := strings.Join(said, "\n"); !strings.Contains(text, "ha-install replace INVENTORY cp-3") || len(w.Foreign()) > 0 {
						t.Errorf("foreign %q; said:\n%s", w.Foreign(), text)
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
	}
}

// TestRestoreRollBackStoppedAnywhere kills the rollback of a restore that has swapped the
// data.
func TestRestoreRollBackStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		scenario.KillRestoreAt(t, w, c, dirs[0], from, "start-etcd")
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	f := scenario.Workflow{
		Name: "rollback of an unwanted restore", Cluster: c, Start: state,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{Way: recovery.WayBringBack}, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string { return notRolledBack(w, c) },
		About: scenario.NotTheLock,
	}
	f.Everywhere(t)
}

// This holds even if the next run finds no quorum: clients may have written meanwhile.
func TestAbandonedRestoreIsNeverResumed(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		scenario.KillRestoreAt(t, w, c, dirs[0], from, "start-etcd")
		scenario.LoseMasters(w, "cp-3")
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1", "cp-2"), recovery.Options{Way: recovery.WayBringBack}, nil, func(e phase.Event) {
			if e.Kind == phase.Started && e.Phase == "quorum" {
				kill()
			}
		})
		if !errors.Is(err, context.Canceled) {
			t.Fatalf("it was not killed: %v", err)
		}
		for _, name := range []string{"cp-1", "cp-2"} {
			w.Host(name).Units["kubelet.service"].Active = false
		}
		powerOn(w, "cp-3")
		requireRollBack(t, w, c, dirs[0], recovery.Options{})
	})
}

// TestRecoveryRollBackStoppedAnywhere kills the rollback of a recovery whose lost masters
// returned. The balancers must list them again.
func TestRecoveryRollBackStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := twoLost(t, c, dirs[0])
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		killAfterSurvivorStops(t, w, c, dirs[0])
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	f := scenario.Workflow{
		Name: "rollback of a recovery whose lost masters are back", Cluster: c, Start: state,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string {
			wrong := notRolledBack(w, c)
			for _, lb := range []string{"lb-1", "lb-2"} {
				if config := string(w.Host(lb).Files["/etc/haproxy/haproxy.cfg"].Content); !strings.Contains(config, "server cp-2") {
					wrong += "; " + lb + " has no backend cp-2"
				}
			}
			return wrong
		},
		About: scenario.NotTheLock,
	}
	f.Everywhere(t)
}
