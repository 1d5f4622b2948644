package recovery_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// afterPowerCut returns a cluster in which only the named masters rebooted. Their members
// do not answer.
func afterPowerCut(t *testing.T, c *inventory.Cluster, dir string, came ...string) *sim.State {
	t.Helper()
	return scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		scenario.MustApply(t, w, c, dir)
		w.MayLoseQuorum = true
		for _, ih := range c.ControlPlanes() {
			if slices.Contains(came, ih.Name) {
				continue
			}
			scenario.LoseMasters(w, ih.Name)
		}
		for _, name := range came {
			w.Reboot(name)
		}
	})
}

func TestRecoverFromASurvivorThatWasRebootedStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := scenario.Workflow{
		Name: "recover from one master of three that was rebooted", Cluster: c, Start: afterPowerCut(t, c, dirs[0], "cp-1"),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string {
			for p := range w.Host("cp-1").Files {
				if strings.HasPrefix(p, "/var/lib/etcd/survivor") {
					return p + " was left"
				}
			}
			return scenario.NotRecovered(w)
		},
		About: scenario.NotTheLock,
	}
	f.Everywhere(t)
}

// The survivor has all its data, but its etcd does not answer.
func TestTheSurvivorWasRebooted(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	store := from[:strings.LastIndex(from, "/prod/")]
	for _, test := range []struct {
		says    string
		prepare func(*testing.T, *sim.World, *recovery.Options)
		said    []string
		want    string // of the error; "" for none
	}{
		{"a backup is there", func(t *testing.T, w *sim.World, o *recovery.Options) { o.Backup.Directory = store },
			[]string{"its etcd does not answer; its data exists, revision ", "way      survivor", "revisions"}, ""},
		{"no backup is there", func(t *testing.T, w *sim.World, o *recovery.Options) { o.Backup.Directory = t.TempDir() },
			[]string{"its data exists, revision ", "way      survivor"}, ""},
		{"its data is unreadable", func(t *testing.T, w *sim.World, o *recovery.Options) {
			o.Backup.Directory, w.Host("cp-1").Unreadable = store, true
		}, []string{"cp-1: its data cannot be read"}, " and loses all writes after"},
		{"its data is unreadable, and there is no backup", func(t *testing.T, w *sim.World, o *recovery.Options) {
			o.Backup.Directory, w.Host("cp-1").Unreadable = t.TempDir(), true
		}, nil, "there is no intact backup"},
		{"it had fallen behind the backup", func(t *testing.T, w *sim.World, o *recovery.Options) {
			o.Backup.Directory, w.Host("cp-1").Lags = store, 1
		}, []string{"way      backup: the backup has revision "}, ""},
	} {
		t.Run(test.says, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				scenario.LoseMasters(w, "cp-2", "cp-3")
				w.Reboot("cp-1")
				o := scenario.OnlyCP1Survives
				test.prepare(t, w, &o)
				var said []string
				_, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1"), o, nil, func(e phase.Event) { said = append(said, e.Message) })
				text := strings.Join(said, "\n")
				for _, want := range test.said {
					if !strings.Contains(text, want) {
						t.Errorf("output lacks %q:\n%s", want, text)
					}
				}
				if test.want != "" {
					if err == nil || !strings.Contains(err.Error(), test.want) || !w.Host("cp-1").Units["kubelet.service"].Active {
						t.Errorf("kubelet %v, error %v, want %q", w.Host("cp-1").Units["kubelet.service"], err, test.want)
					}
					return
				}
				if err != nil {
					t.Fatalf("%v\n%s", err, text)
				}
				if bad := scenario.NotRecovered(w); bad != "" {
					t.Error(bad)
				}
			})
		})
	}
}

// TestTheMostAdvancedOfTwoThatWereRebooted: two of five came back, and neither answers.
func TestTheMostAdvancedOfTwoThatWereRebooted(t *testing.T) {
	t.Parallel()
	three, dirs := scenario.LabeledCluster(t), scenario.BaseDirs(t)
	c := scenario.FiveMasters(three)
	start := afterPowerCut(t, c, dirs[0], "cp-1", "cp-2")
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		w.Host("cp-1").Lags = 1
		o := recovery.Options{Lost: []string{"cp-3", "cp-4", "cp-5"}, Backup: snapshot.Options{Directory: t.TempDir()}}
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1", "cp-2"), o, nil, nil); err != nil {
			t.Fatal(err)
		}
		all, err := backup.In(o.Backup.Directory, c.Metadata.Name).List()
		if err != nil || len(all) != 1 || all[0].Manifest.From != "cp-2" || all[0].Manifest.Quorum {
			t.Errorf("the snapshot is of %+v, %v, want one of cp-2, without quorum", all, err)
		}
		if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter", "cp-2 voter"}) {
			t.Errorf("members %q", votes)
		}
	})
}

// cp-1 was cut off as the leader, and has a long tail that nobody acknowledged.
func TestADeposedLeaderIsNotTheSurvivor(t *testing.T) {
	t.Parallel()
	c, dir := scenario.FiveMasters(clusters.Prod()), scenario.BaseDirs(t)[0]
	start := afterPowerCut(t, c, dir, "cp-1", "cp-2")
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Host("cp-1").Deposed, w.Host("cp-1").Lags = true, -500
		o := recovery.Options{Lost: []string{"cp-3", "cp-4", "cp-5"}}
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dir, scenario.DialOnlyMasters(w, "cp-1", "cp-2"), o, nil, nil); err != nil {
			t.Fatal(err)
		}
		if note := string(w.Host("cp-1").Files[state.RestoreRecord.Path].Content); !strings.Contains(note, `"from":"cp-2"`) {
			t.Errorf("want the data of cp-2: %s", note)
		}
	})
}
