package restore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestABackupIsRestoredOntoOtherHosts(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod(), dirs[0])
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		sess := session.Connect(w.Begin(t.Context(), nil), c, dirs[0], w.Dial)
		var told string
		plan, err := restore.Workflow(lost.Options).Plan(t.Context(), sess, func(text string) { told = text })
		if err != nil || plan.NoChanges() {
			t.Fatalf("the plan: %v", err)
		}
		for _, text := range []string{"onto     cp-1, cp-7, cp-8, which are bare: cp-1 starts etcd", "nodes    cp-1, cp-2, cp-3, w-1 from the backup", "198.51.100.21, 198.51.100.22, 198.51.100.23) have to stay off",
			"all old hosts must be off (198.51.100.21, 198.51.100.22, 198.51.100.23, 198.51.100.31)"} {
			if !strings.Contains(told, text) {
				t.Errorf("output lacks %q:\n%s", text, told)
			}
		}
		for _, call := range w.Trace() {
			if call.Writes {
				t.Errorf("the plan changed %s by %q", call.Host, call.Name)
			}
		}
		sess.Close()
		var said []string
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
			t.Fatal(err)
		}
		if bad := append(w.Violations(), lost.NotRestored(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
		if text := strings.Join(said, "\n"); !strings.Contains(text, "lost      all that was written between") || !strings.Contains(text, "nodes     deleted the backup's Nodes: cp-1, cp-2, cp-3, w-1") {
			t.Errorf("output lacks the data loss:\n%s", text)
		}
		if tally, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("apply after it changed %d, error %v", tally.Changed, err)
		}
		if tally, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("a second restore changed %d, error %v", tally.Changed, err)
		}
	})
}

func TestARestoreOntoOtherHostsOutlastsKubeadmsWait(t *testing.T) {
	t.Parallel()
	const database, loading = 4 << 30, 6 * time.Minute
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod(), dirs[0])
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		w.Weigh(database, database, sim.Pace{Link: 1 << 30, Disk: database / int64(loading/time.Second)})
		loaded := false
		_, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, nil, func(e phase.Event) {
			loaded = loaded || e.Phase == "init" && strings.Contains(e.Message, "loads its database")
		})
		if err != nil || !loaded {
			t.Fatalf("init has waited for the database: %t; %v", loaded, err)
		}
		if bad := lost.NotRestored(w, c); bad != "" {
			t.Error(bad)
		}
	})
}

func TestRestoreOntoOtherHostsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod(), dirs[0])
	f := scenario.Workflow{
		Name: "restore onto other hosts", Cluster: c, Start: lost.Onto(t, c),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RestoreAll(ctx, w, c, dirs[0], lost.Options, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string { return lost.NotRestored(w, c) },
		About: scenario.NotTheLock,
	}
	f.Everywhere(t)
}

// apply and recover refuse the hosts. reset cleans them.
func TestInterruptedRestoreToNewHostsBlocksOtherVerbs(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod(), dirs[0])
	start := lost.Onto(t, c)
	for _, at := range []sim.Cut{
		{Host: "cp-1", Name: "upload " + state.RestoreRecord.Path, Nth: 1},
		{Host: "cp-1", Name: "step restore-unpack-1", Nth: 1},
		{Host: "cp-1", Name: "step kubeadm-init-1", Nth: 1},
		{Host: "cp-7", Name: "step column-start-1", Nth: 1},
	} {
		t.Run(at.Name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				cut := at
				cut.When, cut.Fault = sim.After, sim.Dies
				if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, &cut, nil); err == nil || !w.CutReached() {
					t.Fatalf("it was not killed: %v", err)
				}
				w.WaitForHosts()
				for verb, run := range map[string]func() error{
					"apply": func() error { _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil); return err },
					"recover": func() error {
						_, err := scenario.RecoverAll(t.Context(), w, c, dirs[0], w.Dial, recovery.Options{}, nil, nil)
						return err
					},
				} {
					var conflict *failure.ConflictError
					if err := run(); !errors.As(err, &conflict) || !strings.Contains(conflict.Error(), "a restore of the cluster was interrupted") || !strings.Contains(conflict.Run, "restore INVENTORY --from "+lost.Options.From+", with the same --identity") {
						t.Errorf("%s: %v", verb, err)
					}
				}
				w.MayLoseQuorum = true
				if err := scenario.ResetAll(t.Context(), w, c, nil); err != nil {
					t.Fatalf("reset: %v", err)
				}
				if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, nil, nil); err != nil {
					t.Fatalf("restore after a reset: %v", err)
				}
				if bad := lost.NotRestored(w, c); bad != "" {
					t.Error(bad)
				}
			})
		})
	}
}

// TestSeedIsLostDuringRestore follows the error's advice until the cluster is restored.
func TestSeedIsLostDuringRestore(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod(), dirs[0])
	start, less := lost.Onto(t, c), inventory.WithoutHost(c, "cp-1")
	for _, at := range []sim.Cut{
		{Host: "cp-1", Name: "step restore-unpack-1", Nth: 1},
		{Host: "cp-1", Name: "step kubeadm-init-1", Nth: 1},
		{Host: "cp-8", Name: "step column-start-1", Nth: 1},
	} {
		t.Run(at.Name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow, w.Stored = true, w.API.Clone() // discards the first attempt's writes
				cut := at
				cut.When, cut.Fault = sim.After, sim.Dies
				if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, &cut, nil); err == nil || !w.CutReached() {
					t.Fatalf("it was not killed: %v", err)
				}
				w.WaitForHosts()
				w.Destroy("cp-1")
				var conflict *failure.ConflictError
				if _, err := scenario.RestoreAll(t.Context(), w, less, dirs[0], lost.Options, nil, nil); !errors.As(err, &conflict) || !strings.Contains(conflict.Run, "stays off, run ha-install reset INVENTORY") {
					t.Fatalf("without its host: %v", err)
				}
				if err := scenario.ResetAll(t.Context(), w, less, nil); err != nil {
					t.Fatalf("reset: %v", err)
				}
				if _, err := scenario.RestoreAll(t.Context(), w, less, dirs[0], lost.Options, nil, nil); err != nil {
					t.Fatalf("restore after it: %v", err)
				}
				if bad := lost.NotRestored(w, less); bad != "" {
					t.Error(bad)
				}
			})
		})
	}
}

// A host from an interrupted first attempt is added to the cluster that a second attempt
// restored.
func TestAbandonedNoteHarmsNoOtherCluster(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod(), dirs[0])
	start := lost.Onto(t, c)
	others := inventory.WithoutHost(c, "cp-8")
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		only := onlyHost(t, c, "cp-8")
		cut := sim.Cut{Host: "cp-8", Name: "step kubeadm-init-1", Nth: 1, When: sim.After, Fault: sim.Dies}
		if _, err := scenario.RestoreAll(t.Context(), w, only, dirs[0], lost.Options, &cut, nil); err == nil || !w.CutReached() {
			t.Fatalf("the first try was not killed: %v", err)
		}
		w.WaitForHosts()
		left := w.Host("cp-8").Files[state.RestoreRecord.Path]
		w.Wipe(c, "cp-8") // it is away while the other try finishes
		if _, err := scenario.RestoreAll(t.Context(), w, others, dirs[0], lost.Options, nil, nil); err != nil {
			t.Fatal(err)
		}
		w.Host("cp-8").Put(state.RestoreRecord.Path, left.Mode, string(left.Content))
		w.Host("cp-8").Put(layout.MarkerFile, 0o644, `{"cluster":"prod"}`)
		before := w.Snapshot(nil)
		for verb, run := range map[string]func() error{
			"apply": func() error { _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil); return err },
			"restore": func() error {
				_, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, nil, nil)
				return err
			},
			"recover": func() error {
				_, err := scenario.RecoverAll(t.Context(), w, c, dirs[0], w.Dial, recovery.Options{}, nil, nil)
				return err
			},
		} {
			var conflict *failure.ConflictError
			if err := run(); !errors.As(err, &conflict) || !strings.Contains(conflict.What, "a restore was started on cp-8 and abandoned") || !strings.Contains(conflict.Run, "remove cp-8 from the inventory") {
				t.Errorf("%s: %v", verb, err)
			}
		}
		if after := w.Snapshot(nil); after != before {
			t.Errorf("hosts were changed:\n%s", after)
		}
		if tally, err := scenario.ApplyAll(t.Context(), w, others, dirs[0], nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("apply without it changed %d, error %v", tally.Changed, err)
		}
		if err := scenario.ResetAll(t.Context(), w, only, nil); err != nil {
			t.Fatalf("the reset that is advised: %v", err)
		}
		if _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil); err != nil {
			t.Fatalf("apply after that: %v", err)
		}
		if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter", "cp-7 voter", "cp-8 voter"}) || len(w.Violations()) > 0 {
			t.Errorf("%q, %q", votes, w.Violations())
		}
	})
}

// onlyHost returns an inventory with only the named master, as the error advises for reset.
func onlyHost(t *testing.T, c *inventory.Cluster, name string) *inventory.Cluster {
	t.Helper()
	ih, _ := c.HostByName(name)
	only, problems, err := inventory.Parse("inventory.yaml", fmt.Appendf(nil, `apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: prod}
spec:
  kubernetes: {version: v1.36.3}
  endpoint: {host: %s}
  loadBalancer: {mode: masters}
  software: {bundle: bundle.tar}
  hosts:
    - {name: %s, role: control-plane, address: %s}
`, c.Spec.Endpoint.Host, name, ih.Address))
	if err != nil {
		t.Fatalf("%v %v", problems, err)
	}
	return only
}
