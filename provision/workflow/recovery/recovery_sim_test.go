package recovery_test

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
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// powerOn undoes scenario.Lost.
func powerOn(w *sim.World, names ...string) {
	for _, name := range names {
		w.Host(name).Down, w.Host(name).EtcdDown = false, false
	}
}

// twoLost returns a cluster that has lost cp-2 and cp-3.
func twoLost(t *testing.T, c *inventory.Cluster, dir string) *sim.State {
	t.Helper()
	return scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		scenario.MustApply(t, w, c, dir)
		scenario.LoseMasters(w, "cp-2", "cp-3")
	})
}

func TestRecoverFromASurvivorStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := scenario.Workflow{
		Name: "recover from one master of three", Cluster: c, Start: twoLost(t, c, dirs[0]),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, cut, nil)
			return err
		},
		Wrong: scenario.NotRecovered,
		About: scenario.NotTheLock,
	}
	f.Everywhere(t)
}

// Two of three masters are lost, and the survivor forms a new cluster. The others return
// with old data, are reset, and join.
func TestThreeVotersAfterALostQuorum(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := twoLost(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		scenario.CheckRecoveryPlan(t, w, c, dirs[0], scenario.DialOnlyMasters(w, "cp-1"), "way      survivor")
		var said []string
		say := func(e phase.Event) { said = append(said, e.Message) }
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, say); err != nil {
			t.Fatal(err)
		}
		text := strings.Join(said, "\n")
		for _, want := range []string{"cp-2     cannot be reached", "way      survivor", "power them on instead", "missing: cp-2, cp-3"} {
			if !strings.Contains(text, want) {
				t.Errorf("output lacks %q:\n%s", want, text)
			}
		}
		if bad := scenario.NotRecovered(w); bad != "" {
			t.Error(bad)
		}
		if tally, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("a second recovery changed %d, error %v", tally.Changed, err)
		}

		powerOn(w, "cp-2", "cp-3")
		if votes := w.Votes(); len(votes) != 1 {
			t.Errorf("those that came back are members: %q", votes)
		}
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil); err == nil {
			t.Error("apply succeeded although members of two clusters run")
		}
		scenario.CheckRecoveryPlan(t, w, c, dirs[0], w.Dial, "way      clean: cp-2, cp-3 came back")
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if bad := append(w.Violations(), scenario.Unfinished(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
		if aside := w.Host("cp-2").Aside; !slices.Contains(aside, "/var/lib/etcd") {
			t.Errorf("cp-2's data was not moved aside: %q", aside)
		}
	})
}

func TestRecoverAfterDataLoss(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	store := from[:strings.LastIndex(from, "/prod/")]
	for _, test := range []struct {
		says string
		lost []string
		way  string
	}{
		{"of two masters", []string{"cp-1", "cp-3"}, "way      survivor"},
		{"of all masters", []string{"cp-1", "cp-2", "cp-3"}, "way      backup"},
	} {
		t.Run(test.says, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow, w.MayLoseQuorum = true, true
				for _, name := range test.lost {
					w.LoseData(name)
				}
				var said []string
				o := recovery.Options{Backup: snapshot.Options{Directory: t.TempDir()}}
				if strings.HasSuffix(test.way, "backup") {
					o.Backup.Directory = store
				}
				if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, o, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
					t.Fatal(err)
				}
				if text := strings.Join(said, "\n"); !strings.Contains(text, test.way) {
					t.Errorf("output lacks %q:\n%s", test.way, text)
				}
				if bad := append(w.Violations(), scenario.NotRestored(w, c)); strings.Join(bad, "") != "" {
					t.Errorf("%q", bad)
				}
			})
		})
	}
}

func TestMembersThatOnlyStoppedAreBroughtBack(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
			w.Host(name).Units["kubelet.service"].Active = false
		}
		before := w.Votes()
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if token, _ := w.Restored(); token != "" || !slices.Equal(w.Votes(), before) {
			t.Errorf("the cluster was rebuilt (%q), members %q", token, w.Votes())
		}
		if tally, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("a second recovery changed %d, error %v", tally.Changed, err)
		}
		var conflict *failure.ConflictError
		w.Host("cp-1").Units["kubelet.service"].Active, w.Host("cp-2").Units["kubelet.service"].Active = false, false
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{Way: recovery.WayBackup}, nil, nil); !errors.As(err, &conflict) {
			t.Errorf("from a backup that is not there: %v", err)
		}
	})
}

// A rebuild requires that --lost names every unreachable host, and that none of them
// responds.
func TestRecoverRequiresLostHostsToBeConfirmed(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := twoLost(t, c, dirs[0])
	for _, test := range []struct {
		says    string
		o       recovery.Options
		prepare func(*sim.World)
		want    string
	}{
		{says: "no --lost", want: "--lost cp-2,cp-3"},
		{says: "--lost names one of two", o: recovery.Options{Lost: []string{"cp-2"}}, want: "cp-3 cannot be reached, and may still run"},
		{says: "--lost names one that answers", o: recovery.Options{Lost: []string{"cp-1", "cp-2", "cp-3"}}, want: "cp-1 is not lost"},
		{says: "--lost names a host that is not there", o: recovery.Options{Lost: []string{"cp-2", "cp-3", "cp-9"}}, want: "no master or balancer cp-9"},
		{says: "a lost one is seen by the others", o: scenario.OnlyCP1Survives, prepare: func(w *sim.World) { w.Host("cp-2").Down = false }, want: "cp-2 is not dead"},
		{says: "another way was approved", o: recovery.Options{Lost: scenario.OnlyCP1Survives.Lost, Agreed: new(recovery.Way)}, want: `the way was "", now it is "survivor"`},
	} {
		t.Run(test.says, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				if test.prepare != nil {
					test.prepare(w)
				}
				tally, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), test.o, nil, nil)
				if err == nil || !strings.Contains(err.Error(), test.want) || tally.Changed > 0 {
					t.Errorf("%d changed, error %v, want %q", tally.Changed, err, test.want)
				}
				if note := w.Host("cp-1").Files[state.RestoreRecord.Path]; note.Content != nil {
					t.Errorf("a refused recovery left %s", note.Content)
				}
			})
		})
	}
}

// An excluded master stops before the new cluster starts, and joins it later.
func TestReachableOldMembersAreFenced(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		scenario.LoseMasters(w, "cp-3")
		delete(w.Host("cp-2").Files, "/etc/kubernetes/scheduler.conf")
		w.Host("cp-2").EtcdDown = true
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1", "cp-2"), recovery.Options{Lost: []string{"cp-3"}}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if bad := scenario.NotRecovered(w); bad != "" {
			t.Error(bad)
		}
		left := w.Host("cp-2")
		if _, manifest := left.Files["/etc/kubernetes/manifests/etcd.yaml"]; manifest || left.Units["kubelet.service"].Active {
			t.Errorf("cp-2 may run its old etcd: manifest %v, kubelet %v", manifest, left.Units["kubelet.service"])
		}
		powerOn(w, "cp-2", "cp-3")
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if bad := append(w.Violations(), scenario.Unfinished(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
	})
}

// Nothing has stopped yet and quorum is back, so resuming would lose writes.
func TestRecoveryIsAbandonedWhenLostMastersReturn(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := twoLost(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, func(e phase.Event) {
			if e.Kind == phase.Started && e.Phase == "stop" {
				kill()
			}
		})
		if note := string(w.Host("cp-1").Files[state.RestoreRecord.Path].Content); !errors.Is(err, context.Canceled) || !strings.Contains(note, `"lost":["cp-2","cp-3"]`) {
			t.Fatalf("it was not killed after writing its note: %v, %s", err, note)
		}
		powerOn(w, "cp-2", "cp-3")
		before := w.Votes()
		if config := string(w.Host("lb-1").Files["/etc/haproxy/haproxy.cfg"].Content); strings.Contains(config, "server cp-2") {
			t.Error("clients are sent to a master that is lost while the recovery is interrupted")
		}
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, scenario.OnlyCP1Survives, nil, nil); err != nil {
			t.Fatal(err)
		}
		if config := string(w.Host("lb-1").Files["/etc/haproxy/haproxy.cfg"].Content); !strings.Contains(config, "server cp-2") {
			t.Error("clients are still sent to one master only")
		}
		if token, _ := w.Restored(); token != "" || !slices.Equal(w.Votes(), before) || len(before) != 3 {
			t.Errorf("the cluster was rebuilt (%q), members %q", token, w.Votes())
		}
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil); err != nil {
			t.Errorf("apply after it: %v", err)
		}
	})
}

// The survivor's etcd must run before its data can be read.
func TestRecoverStartsAStoppedSurvivor(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := twoLost(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		w.Host("cp-1").Units["kubelet.service"].Active = false
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil); err != nil {
			t.Fatal(err)
		}
		if bad := scenario.NotRecovered(w); bad != "" {
			t.Error(bad)
		}
		// The new cluster's etcd stops, and the old masters return.
		w.Host("cp-1").Units["kubelet.service"].Active = false
		powerOn(w, "cp-2", "cp-3")
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if bad := append(w.Violations(), scenario.Unfinished(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
	})
}

func TestTheEndOfARecoveryAgreesWithItsPlan(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := twoLost(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		var said string
		say := func(e phase.Event) { said += e.Message + "\n" }
		dial := scenario.DialOnlyMasters(w, "cp-1")
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], dial, scenario.OnlyCP1Survives, nil, say); err != nil {
			t.Fatal(err)
		}
		for text, want := range map[string]bool{
			"lost      nothing that the survivor knows": true, "join them: ha-install recover INVENTORY": true,
			"cannot be known": false, "not in the inventory": false, "NO QUORUM, WITHOUT": false, "next      ha-install apply": false,
		} {
			if strings.Contains(said, text) != want {
				t.Errorf("%q is there: %t\n%s", text, !want, said)
			}
		}
	})
}
