package restore_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// restoring is `ha-install restore` as a workflow.
func restoring(name string, c *inventory.Cluster, start *sim.State, dir, from string) scenario.Workflow {
	return scenario.Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RestoreAll(ctx, w, c, dir, restore.Options{From: from}, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string { return scenario.NotRestored(w, c) },
	}
}

func TestRestoreInTheSimulator(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		led := []string{"kube-controller-manager", "kube-scheduler"}
		for _, component := range led { // the holder will never release the lease
			w.API.Set("leases", "kube-system", component, kubeapi.Object{"spec": kubeapi.Object{"holderIdentity": "of-before_x"}})
		}
		var said []string
		o := restore.Options{From: from}
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], o, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
			t.Fatal(err)
		}
		if bad := append(w.Violations(), scenario.NotRestored(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
		for _, component := range led {
			if spec := w.API.Get("leases", "kube-system", component)["spec"].(kubeapi.Object); spec["holderIdentity"] == "of-before_x" {
				t.Errorf("%s: the old leader still holds the lease", component)
			}
		}
		if text := strings.Join(said, "\n"); !strings.Contains(text, "lost      all that was written between") || !strings.Contains(text, ": 0 revisions") || !strings.Contains(text, "is kept as "+layout.EtcdMemberDir+".ha-install-") {
			t.Errorf("output lacks the lost or kept data:\n%s", text)
		}
		before, err := backup.In(w.TempDir(), "prod").List()
		if err != nil || len(before) != 1 {
			t.Errorf("backups of what was there before: %v, %v", before, err)
		}
		first, bump := w.Restored()
		if bump != "1000000000" {
			t.Errorf("bumped by %s", bump)
		}
		if tally, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], o, nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("a second restore changed %d, error %v", tally.Changed, err)
		}
		if tally, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("apply after it changed %d, error %v", tally.Changed, err)
		}
		o.Again = true
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], o, nil, nil); err != nil {
			t.Fatal(err)
		}
		if token, bump := w.Restored(); token == first || bump != "2000000000" || scenario.NotRestored(w, c) != "" {
			t.Errorf("restored again: %s after %s, bumped by %s; %s", token, first, bump, scenario.NotRestored(w, c))
		}
	})
}

func TestRestoreStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	f := restoring("restore", c, start, dirs[0], from)
	f.About = scenario.NotTheLock
	f.Everywhere(t)
}

// withoutData is the cluster after all masters have lost etcd's data.
func withoutData(t *testing.T, c *inventory.Cluster, start *sim.State) *sim.State {
	t.Helper()
	var state *sim.State
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.MayLoseQuorum = true
		for _, ih := range c.ControlPlanes() {
			w.LoseData(ih.Name)
		}
		state = w.Keep()
	})
	return state
}

func TestRestoreAfterTotalDataLossStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	f := restoring("restore where all masters have lost their data", c, withoutData(t, c, start), dirs[0], from)
	f.About = func(c sim.Call) bool { return scenario.NotTheLock(c) && !strings.Contains(c.Name, "/api") }
	f.Everywhere(t)
}

// TestFault13ARestoreIsRefusedBeforeAnythingStops has one row for each reason.
func TestFault13ARestoreIsRefusedBeforeAnythingStops(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, good := scenario.BackedUpCluster(t, c, dirs[0])
	damaged := func(t *testing.T, change func(data []byte) []byte) string {
		t.Helper()
		dir := filepath.Join(t.TempDir(), filepath.Base(good))
		if err := os.CopyFS(dir, os.DirFS(good)); err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(dir, backup.SnapshotFile)
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, change(data), 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	for _, test := range []struct {
		name    string
		prepare func(t *testing.T, w *sim.World, c *inventory.Cluster) (from string)
		want    string
	}{
		{"a truncated snapshot", func(t *testing.T, _ *sim.World, _ *inventory.Cluster) string {
			return damaged(t, func(d []byte) []byte { return d[:len(d)-512] })
		}, "snapshot-truncated"},
		{"an empty snapshot", func(t *testing.T, _ *sim.World, _ *inventory.Cluster) string {
			return damaged(t, func([]byte) []byte { return nil })
		}, "snapshot-empty"},
		{"a flipped bit", func(t *testing.T, _ *sim.World, _ *inventory.Cluster) string {
			return damaged(t, func(d []byte) []byte { d[len(d)/2] ^= 1; return d })
		}, "snapshot-altered"},
		{"a directory without a backup", func(t *testing.T, _ *sim.World, _ *inventory.Cluster) string { return t.TempDir() }, "manifest-missing"},
		{"another CA on the hosts", func(_ *testing.T, w *sim.World, _ *inventory.Cluster) string {
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				w.Host(name).Put(layout.MarkerFile, 0o644, `{"cluster":"prod","caSHA256":"0123456789abcdef","established":true}`)
			}
			return good
		}, "other-cluster"},
		{"a master of another CA", func(_ *testing.T, w *sim.World, _ *inventory.Cluster) string {
			w.Host("cp-2").Put(layout.MarkerFile, 0o644, `{"cluster":"prod","caSHA256":"0123456789abcdef","established":true}`)
			return good
		}, "the backup is not from the cluster that cp-2 belongs to"},
		{"a bare master", func(_ *testing.T, w *sim.World, c *inventory.Cluster) string {
			w.Wipe(c, "cp-3")
			return good
		}, "cp-3 is not a master of cluster prod"},
		{"a master without a key", func(_ *testing.T, w *sim.World, _ *inventory.Cluster) string {
			delete(w.Host("cp-1").Files, "/etc/kubernetes/pki/etcd/ca.key")
			return good
		}, "cp-1 is incomplete: it has no /etc/kubernetes/pki/etcd/ca.key"},
		{"a full disk", func(_ *testing.T, w *sim.World, _ *inventory.Cluster) string {
			w.Host("cp-1").Filled = 30<<20 - 1<<10
			return good
		}, "cp-1 has too little free space for the snapshot"},
		{"no etcdutl", func(_ *testing.T, w *sim.World, _ *inventory.Cluster) string {
			w.Host("cp-2").NoEtcdutl = true
			return good
		}, "cp-2 has no etcdutl"},
		{"another version in the inventory", func(_ *testing.T, _ *sim.World, c *inventory.Cluster) string {
			c.Spec.Kubernetes.Version = clusters.OlderVersion
			return good
		}, "cp-1 runs kube-"},
	} {
		t.Run(test.name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				now := *c
				w := start.World(t, c)
				from := test.prepare(t, w, &now)
				before := w.Snapshot(nil)
				_, err := scenario.RestoreAll(t.Context(), w, &now, dirs[0], restore.Options{From: from}, nil, nil)
				if err == nil || !strings.Contains(err.Error(), test.want) {
					t.Errorf("error %v, want %q", err, test.want)
				}
				if after := w.Snapshot(nil); after != before {
					t.Errorf("hosts were changed:\n%s", after)
				}
			})
		})
	}
}

func TestInterruptedRestoreBlocksOtherVerbs(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		cut := sim.Cut{Host: "cp-2", Name: "step restore-stop-1", Nth: 1, When: sim.After, Fault: sim.Dies}
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, &cut, nil); err == nil || !w.CutReached() {
			t.Fatalf("it was not killed: %v", err)
		}
		w.WaitForHosts()
		sess := session.Connect(w.Begin(t.Context(), nil), scenario.WithoutCA(c), dirs[0], w.Dial)
		if said := strings.Join(status.Collect(t.Context(), sess).Problems, "\n"); !strings.Contains(said, "a restore is unfinished, started by ") || !strings.Contains(said, "(cp-1, cp-2, cp-3)") || !strings.Contains(said, "ha-install restore INVENTORY --from "+from) {
			t.Errorf("status does not say it:\n%s", said)
		}
		sess.Close()
		for verb, run := range map[string]func() error{
			"apply": func() error {
				_, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil)
				return err
			},
			"upgrade": func() error {
				return scenario.UpgradeWith(t.Context(), w, scenario.WithoutCA(c), dirs[0], upgrade.Options{Backup: scenario.BackupsIn(w)})
			},
		} {
			var conflict *failure.ConflictError
			if err := run(); !errors.As(err, &conflict) || !strings.Contains(conflict.Error(), "a restore of the cluster was interrupted") || !strings.Contains(conflict.Run, "ha-install restore INVENTORY --from "+from) {
				t.Errorf("%s: %v", verb, err)
			}
		}
		if err := scenario.ResetAll(t.Context(), w, c, nil); err != nil {
			t.Errorf("reset: %v", err)
		}
		if _, left := w.Host("cp-1").Files[state.RestoreRecord.Path]; left {
			t.Error("after a reset cp-1 still has the note")
		}
	})
}

// An etcd of the old cluster starts unexpectedly after all masters have swapped their data.
func TestNoNewClusterStartsBesideAStrayEtcd(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		exchanged := map[string]bool{}
		w.Watch(func(m sim.Moment) {
			if h := w.Host(m.Host); strings.HasPrefix(m.Name, "upload /var/lib/ha-install/kubeadm/restore-etcd") || !strings.Contains(string(h.RestoreFacts()), "token prod-") {
				return
			}
			if exchanged[m.Host] = true; len(exchanged) == 3 {
				w.Host("cp-3").RunStrayEtcd()
			}
		})
		_, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil)
		w.Watch(nil)
		if err == nil || !strings.Contains(err.Error(), "cp-3: a running etcd has other data open than the restored data") {
			t.Fatalf("want a refusal, got %v", err)
		}
		if token, _ := w.Restored(); token != "" {
			t.Error("the new cluster has started")
		}
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil); err != nil {
			t.Fatalf("the second run: %v", err)
		}
		if bad := append(w.Violations(), scenario.NotRestored(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
	})
}

func TestRestoreSkipsAnUnreachableWorker(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		ctx := w.Begin(t.Context(), nil)
		sess := session.Connect(ctx, c, dirs[0], scenario.DialWithout(w, "w-1"))
		defer sess.Close()
		var told string
		plan, err := restore.Workflow(restore.Options{From: from, Backup: scenario.BackupsIn(w)}).Plan(ctx, sess, func(text string) { told = text })
		if err != nil || plan.NoChanges() || !strings.Contains(told, "w-1 cannot be reached and is left out") {
			t.Errorf("%v, told %q", err, told)
		}
		for _, call := range w.Trace() {
			if call.Writes {
				t.Errorf("the plan changed %s by %q", call.Host, call.Name)
			}
		}
		if err := restore.Workflow(restore.Options{From: from, Backup: scenario.BackupsIn(w)}).Run(ctx, sess, nil, &phase.Runner{}); err != nil {
			t.Fatal(err)
		}
		if bad := scenario.NotRestored(w, c); bad != "" {
			t.Error(bad)
		}
		ctx = w.Begin(t.Context(), nil)
		lame := session.Connect(ctx, c, dirs[0], scenario.DialWithout(w, "cp-2"))
		defer lame.Close()
		var away *session.UnreachableError
		if err := restore.Workflow(restore.Options{From: from}).Run(ctx, lame, nil, &phase.Runner{}); !errors.As(err, &away) {
			t.Errorf("without a master: %v", err)
		}
	})
}

func TestRestoredMembersStartInTurn(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Latency = 20 * time.Millisecond
		var order []string
		var last time.Time
		w.Watch(func(m sim.Moment) {
			if strings.Contains(m.Name, "restore-etcd") && time.Now().After(last) && !slices.Contains(order, m.Host) {
				order, last = append(order, m.Host), time.Now()
			}
		})
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], restore.Options{From: from}, nil, nil); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(order, []string{"cp-1", "cp-2", "cp-3"}) {
			t.Errorf("members that started after the previous one: %v", order)
		}
	})
}

// The command plans before it resumes, and so meets what the killed run was still starting.
func TestPlanOfARestoreWhoseEtcdIsStarting(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		scenario.KillRestoreAt(t, w, c, dirs[0], from, "quorum")
		w.RestartEtcd("cp-3")
		plan, err := scenario.PlanBy(t.Context(), t, w, c, dirs[0], func(ctx context.Context, s *session.Session) (session.Plan, error) {
			return restore.Workflow(restore.Options{From: from, Backup: scenario.BackupsIn(w)}).Plan(ctx, s, nil)
		})
		if done := scenario.InState(plan, phase.AlreadyDone); err != nil || !slices.Contains(done, "room") {
			t.Errorf("done are %q, error %v", done, err)
		}
	})
}
