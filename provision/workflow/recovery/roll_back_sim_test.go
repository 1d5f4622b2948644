package recovery_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// interruptedWithoutCP3 returns a cluster whose restore was killed after the call last on
// cp-1, and which then lost cp-3.
func interruptedWithoutCP3(t *testing.T, start *sim.State, c *inventory.Cluster, dir, from, last string) *sim.State {
	t.Helper()
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		cut := sim.Cut{Host: "cp-1", Name: last, Nth: 1, When: sim.After, Fault: sim.Dies}
		if _, err := scenario.RestoreAll(t.Context(), w, c, dir, restore.Options{From: from}, &cut, nil); err == nil || !w.CutReached() {
			t.Fatalf("it was not killed: %v", err)
		}
		w.WaitForHosts()
		for _, ih := range c.ControlPlanes()[1:] { // as if the restore had not stopped them yet
			if h := w.Host(ih.Name); strings.Contains(last, "stop") && !h.Units["kubelet.service"].Active {
				if err := h.RollBack(layout.ParkedManifestDir, ""); err != nil {
					t.Fatal(err)
				}
			}
		}
		scenario.LoseMasters(w, "cp-3")
		scenario.MoveLeases(w, "cp-3", "cp-2")
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	return state
}

// notRolledBack lists what differs from the cluster before the restore; "" if nothing does.
func notRolledBack(w *sim.World, c *inventory.Cluster, lost ...string) string {
	var wrong []string
	if token, _ := w.Restored(); token != "" {
		wrong = append(wrong, "the cluster was rebuilt")
	}
	if votes := w.Votes(); len(votes) != len(c.ControlPlanes()) {
		wrong = append(wrong, "members "+strings.Join(votes, ", "))
	}
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		if slices.Contains(lost, ih.Name) {
			continue
		}
		for _, component := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			if _, there := h.Files["/etc/kubernetes/manifests/"+component+".yaml"]; !there {
				wrong = append(wrong, ih.Name+" has no "+component)
			}
		}
		if stand := h.EtcdState(); stand == "runs with other data" { // none runs on a host that reboots in the last moment
			wrong = append(wrong, ih.Name+": its etcd "+stand)
		}
	}
	return strings.Join(wrong, "; ")
}

// A participant is lost before any data is swapped. Stopped components restart, on a
// returning master too, and other commands work again.
func TestRestoreThatCannotResumeIsRolledBack(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	for _, row := range []struct {
		says, last string
		c          *inventory.Cluster
	}{
		{"three masters, one stopped", "step restore-stop-1", three},
		{"five masters, one stopped", "step restore-stop-1", scenario.FiveMasters(three)},
		{"three masters, none stopped", "step restore-unpack-1", three},
	} {
		t.Run(row.says, func(t *testing.T) {
			c := row.c
			made, from := scenario.BackedUpCluster(t, c, dirs[0])
			start := interruptedWithoutCP3(t, made, c, dirs[0], from, row.last)
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				rest := scenario.DialWithout(w, "cp-3")
				if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], rest, recovery.Options{}, nil, nil); err != nil {
					t.Fatal(err)
				}
				if bad := append(w.Violations(), notRolledBack(w, c, "cp-3")); strings.Join(bad, "") != "" {
					t.Errorf("%q", bad)
				}
				if tally, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], rest, recovery.Options{}, nil, nil); err != nil || tally.Changed > 0 {
					t.Errorf("a second recovery changed %d, error %v", tally.Changed, err)
				}
				powerOn(w, "cp-3") // with its note
				if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil {
					t.Fatal(err)
				}
				if bad := append(w.Violations(), notRolledBack(w, c)); strings.Join(bad, "") != "" {
					t.Errorf("with cp-3: %q", bad)
				}
				if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil); err != nil {
					t.Errorf("apply after it: %v", err)
				}
				if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil); err != nil || scenario.NotRestored(w, c) != "" {
					t.Errorf("a restore after it: %v, %s", err, scenario.NotRestored(w, c))
				}
			})
			f := scenario.Workflow{
				Name: "rollback of a restore: " + row.says, Cluster: c, Start: start,
				Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
					_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dirs[0], scenario.DialWithout(w, "cp-3"), recovery.Options{}, cut, nil)
					return err
				},
				Wrong: func(w *sim.World) string { return notRolledBack(w, c, "cp-3") },
				// The killed restore's detached stop scripts keep running, on cp-3 too.
				About: func(c sim.Call) bool { return scenario.NotTheLock(c) && !strings.Contains(c.Name, "restore-stop") },
			}
			if row.last == "step restore-stop-1" && c == three {
				f.Everywhere(t)
			}
		})
	}
}

// A master misses a rebuild and returns with the note of an older, interrupted restore.
func TestSupersededNoteIsNotResumed(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		scenario.KillRestoreAt(t, w, c, dirs[0], from, "exchange")
		scenario.LoseMasters(w, "cp-3")
		o := recovery.Options{Way: recovery.WayBackup, Lost: []string{"cp-3"}, Backup: snapshot.Options{Directory: from[:strings.LastIndex(from, "/prod/")]}}
		time.Sleep(time.Minute)
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], scenario.DialOnlyMasters(w, "cp-1", "cp-2"), o, nil, nil); err != nil {
			t.Fatal(err)
		}
		token, _ := w.Restored()
		powerOn(w, "cp-3")
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], w.Dial, recovery.Options{}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if now, _ := w.Restored(); now != token {
			t.Errorf("what was written since is lost: the cluster is of restore %s, it was of %s", now, token)
		}
		if bad := append(w.Violations(), scenario.Unfinished(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
	})
}
