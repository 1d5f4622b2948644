package simulated

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func local() *inventory.Cluster { return clusters.BalancedLocally(clusters.Prod()) }

// onLocal runs f on an installed cluster with local balancers, in a world with the hosts of all.
func onLocal(t *testing.T, all *inventory.Cluster, f func(t *testing.T, w *sim.World, dir string)) {
	t.Parallel()
	start, dir := scenario.InstalledState(t, local(), all), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := start.SlowWorld(t, all)
		f(t, w, dir)
		if bad := w.Violations(); len(bad) > 0 {
			t.Errorf("%q", bad)
		}
	})
}

func wantMasters(t *testing.T, w *sim.World, node string, want ...string) {
	t.Helper()
	if got := w.Host(node).LocalMasters(); !slices.Equal(got, want) {
		t.Errorf("the balancer of %s has %q, want %q", node, got, want)
	}
}

func wantFinished(t *testing.T, w *sim.World, c *inventory.Cluster, err error) {
	t.Helper()
	if text := scenario.Unfinished(w, c); err != nil || text != "" {
		t.Fatalf("%v; %s", err, text)
	}
}

func statusOf(t *testing.T, w *sim.World, c *inventory.Cluster) status.Status {
	ctx := w.Begin(t.Context(), nil)
	s := session.ConnectAsync(ctx, c, "", w.Dial)
	defer func() { _ = s.Close() }()
	return status.Collect(ctx, s)
}

func TestLocalBalancersStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := local(), scenario.BaseDirs(t)
	five, four, own := scenario.FiveMasters(c), scenario.FourMasters(c), scenario.WithoutCA(c)
	everywhere := func(name string, make func(t *testing.T) scenario.Workflow) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := make(t)
			if f.About == nil {
				f.About = scenario.IsBalancerCall
			}
			f.Everywhere(t)
		})
	}
	everywhere("install", func(t *testing.T) scenario.Workflow {
		return scenario.Applying("apply on bare hosts, with local balancers", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs)
	})
	everywhere("grow", func(t *testing.T) scenario.Workflow {
		return scenario.Applying("apply of two more masters and a worker, with local balancers", five, scenario.InstalledState(t, c, five), dirs)
	})
	everywhere("reset", func(t *testing.T) scenario.Workflow {
		return scenario.Resetting("reset with local balancers", c, scenario.InstalledState(t, c, c), dirs)
	})
	everywhere("upgrade", func(t *testing.T) scenario.Workflow {
		return scenario.Workflow{
			Name: "upgrade with local balancers", Cluster: c, Start: scenario.InstalledState(t, scenario.AtOlderVersion(c), c), About: scenario.NotTheLock,
			Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
				_, err := scenario.UpgradeAll(ctx, w, own, dirs[0], cut)
				return err
			},
			Wrong: func(w *sim.World) string { return strings.Join(scenario.NotUpgraded(w, c), "; ") },
		}
	})
	everywhere("replace", func(t *testing.T) scenario.Workflow {
		return scenario.Workflow{
			Name: "replace with local balancers", Cluster: four, Start: scenario.StateAfterLoss(t, c, four, dirs[0], func(w *sim.World) { w.Destroy("cp-1") }),
			Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
				_, err := scenario.ReplaceHost(ctx, w, scenario.WithoutCA(four), dirs[0], "cp-1", "cp-4", cut)
				return err
			},
			Wrong: func(w *sim.World) string { return scenario.NotJoined(w, inventory.WithoutHost(four, "cp-1")) },
		}
	})
	everywhere("remove", func(t *testing.T) scenario.Workflow {
		return scenario.Workflow{
			Name: "remove of a master with local balancers", Cluster: c, Start: scenario.InstalledState(t, c, c),
			Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
				_, err := scenario.RemoveHost(ctx, w, own, members.RemoveOptions{Host: "cp-2", Force: true}, cut)
				return err
			},
			Wrong: func(w *sim.World) string {
				if w.Host("cp-2").Units["haproxy.service"].Active {
					return "the HAProxy of cp-2 still runs"
				}
				return scenario.Unfinished(w, inventory.WithoutHost(c, "cp-2"))
			},
		}
	})
}

func TestRecoverWithLocalBalancersStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dir := local(), scenario.BaseDirs(t)[0]
	scenario.Workflow{
		Name: "recover with local balancers", Cluster: c, About: scenario.IsBalancerCall,
		Start: scenario.StateAfterLoss(t, c, c, dir, func(w *sim.World) { scenario.LoseMasters(w, "cp-2", "cp-3") }),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RecoverAll(ctx, w, scenario.WithoutCA(c), dir, scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string {
			return strings.Join(scenario.StaleLocalBalancers(w, scenario.WithoutHosts(c, []string{"cp-2", "cp-3"})), "; ")
		},
	}.Everywhere(t)
}

// Their HAProxy has the old masters, and the port that preflight wants free on a bare host.
func TestMastersThatReturnAfterARecoveryGetNewLocalBalancers(t *testing.T) {
	c := scenario.WithoutCA(local())
	onLocal(t, local(), func(t *testing.T, w *sim.World, dir string) {
		scenario.LoseMasters(w, "cp-2", "cp-3")
		if _, err := scenario.RecoverAll(t.Context(), w, c, dir, scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil); err != nil {
			t.Fatal(err)
		}
		for _, name := range scenario.OnlyCP1Survives.Lost {
			w.Host(name).Down, w.Host(name).EtcdDown = false, false
		}
		_, err := scenario.RecoverAll(t.Context(), w, c, dir, w.Dial, recovery.Options{}, nil, nil)
		wantFinished(t, w, c, err)
	})
}

func TestLocalBalancersNeedNoKeepalived(t *testing.T) {
	onLocal(t, local(), func(t *testing.T, w *sim.World, dir string) {
		for _, ih := range local().Nodes() {
			if h := w.Host(ih.Name); h.Packages["keepalived"] != "" || h.Packages["haproxy"] == "" {
				t.Errorf("%s has the packages %v", ih.Name, h.Packages)
			}
		}
		const theirs = "vrrp_instance ingress {\n}\n"
		w.Host("w-1").Put(templates.KeepalivedPath, 0o644, theirs)
		delete(w.Host("w-1").Files, templates.HAProxyCAPath)
		if changed, err := scenario.ApplyChanges(t.Context(), w, local(), dir); err != nil || !slices.Equal(changed, []string{"w-1: balancer"}) {
			t.Errorf("beside the worker's own keepalived, apply changed %q: %v", changed, err)
		}
		w.MayLoseQuorum = true
		if err := scenario.ResetAll(t.Context(), w, local(), nil); err != nil || string(w.Host("w-1").Files[templates.KeepalivedPath].Content) != theirs {
			t.Errorf("reset failed, or took the worker's own keepalived: %v", err)
		}
	})
}

func TestAWorkersOwnHAProxyIsNotReplaced(t *testing.T) {
	five := scenario.FiveMasters(local())
	onLocal(t, five, func(t *testing.T, w *sim.World, dir string) {
		const theirs = "listen shop\n  bind :80\n"
		w.Host("w-2").Put(templates.HAProxyConfigPath, 0o644, theirs)
		_, err := scenario.ApplyAll(t.Context(), w, five, dir, nil, nil)
		if err == nil || string(w.Host("w-2").Files[templates.HAProxyConfigPath].Content) != theirs {
			t.Errorf("apply went on, or replaced the file: %v", err)
		}
		wantMasters(t, w, "w-1", "cp-1", "cp-2", "cp-3")
	})
}

// A worker is off during a recovery. status then names its list, and apply updates it.
func TestAWorkerThatMissedARecoveryCatchesUp(t *testing.T) {
	c := scenario.WithoutCA(local())
	onLocal(t, local(), func(t *testing.T, w *sim.World, dir string) {
		scenario.LoseMasters(w, "cp-2", "cp-3")
		w.Host("w-1").Down = true
		onlyCP1 := func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
			if ih.Name != "cp-1" {
				return nil, &host.UnreachableError{Host: ih.Name, Address: ih.Address, Err: context.DeadlineExceeded}
			}
			return w.Dial(ctx, c, ih, dir)
		}
		var said strings.Builder
		_, err := scenario.RecoverAll(t.Context(), w, c, dir, onlyCP1, recovery.Options{Lost: []string{"cp-2", "cp-3"}}, nil, func(e phase.Event) { said.WriteString(e.Message) })
		if err != nil || !strings.Contains(said.String(), "The balancers of w-1 cannot be reached") {
			t.Fatalf("%v\n%s", err, said.String())
		}
		w.Host("w-1").Down = false
		wantMasters(t, w, "w-1", "cp-1", "cp-2", "cp-3")
		alone := scenario.WithoutHosts(c, []string{"cp-2", "cp-3"})
		causes := statusOf(t, w, alone).Causes
		if len(causes) == 0 || causes[0].Host != "w-1" || !strings.Contains(causes[0].Text, "stale list") || causes[0].Command != "ha-install apply INVENTORY" {
			t.Errorf("causes: %+v", causes)
		}
		scenario.MustApply(t, w, alone, dir)
		wantMasters(t, w, "w-1", "cp-1")
	})
}

func TestApplyGoesOnWithoutAWorkersBalancer(t *testing.T) {
	t.Parallel()
	before := scenario.OfSize(local(), 13) // ten workers, so one may be left out
	after, dir := scenario.FourMasters(before), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, before, after)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.SlowWorld(t, after)
		w.Host("w-1").Down = true
		if _, err := scenario.ApplyAll(t.Context(), w, after, dir, nil, nil); err == nil || !strings.HasPrefix(err.Error(), "left out w-1\n") {
			t.Fatalf("error: %v", err)
		}
		wantMasters(t, w, "n-001", "cp-1", "cp-2", "cp-3", "cp-4")
		w.Host("w-1").Down = false
		_, err := scenario.ApplyAll(t.Context(), w, after, dir, nil, nil)
		wantFinished(t, w, after, err)
	})
}

func TestRestartsNeedNoWorkersBalancer(t *testing.T) {
	t.Parallel()
	c, dir := local(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.SlowWorld(t, c)
		w.Host("w-1").Down = true
		err := scenario.UpgradeWith(t.Context(), w, scenario.WithoutCA(c), dir, upgrade.Options{Backup: scenario.BackupsIn(w), Without: []string{"w-1"}})
		if bad := w.Violations(); err != nil || len(bad) > 0 {
			t.Errorf("%v; %q", err, bad)
		}
	})
}

func TestEveryLocalBalancerSparesAMasterButOnlyAMastersMust(t *testing.T) {
	for broken, stops := range map[string]bool{"w-1": false, "cp-2": true} {
		t.Run(broken, func(t *testing.T) {
			onLocal(t, local(), func(t *testing.T, w *sim.World, _ string) {
				failing, asked := w.Host(broken), map[*sim.Host]string{}
				w.Script("haproxy/spare.sh", func(h *sim.Host, args []string) ([]byte, error) {
					if asked[h] = args[3]; h == failing {
						return nil, errors.New("no bus")
					}
					return nil, nil
				})
				_, said, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(local()), reboot.Workflow(reboot.Options{Hosts: []string{"cp-1"}, Timeout: time.Minute}), nil)
				if (err != nil) != stops || strings.Contains(said, "the balancer of "+broken+" may cut the last requests to cp-1") == stops {
					t.Errorf("error: %v; said:\n%s", err, said)
				}
				for _, ih := range local().Nodes() {
					if got := asked[w.Host(ih.Name)]; got != "kube-apiserver/cp-1" {
						t.Errorf("%s spares %q", ih.Name, got)
					}
				}
			})
		})
	}
}

func TestNoMasterRestartsWhileALocalBalancerLacksAnother(t *testing.T) {
	onLocal(t, local(), func(t *testing.T, w *sim.World, _ string) {
		w.Host("cp-3").Units["haproxy.service"].Active = false
		_, _, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(local()), reboot.Workflow(reboot.Options{Hosts: []string{"cp-1"}, Timeout: time.Minute}), nil)
		if err == nil || !strings.Contains(err.Error(), "did not drain cp-1") {
			t.Errorf("error: %v", err)
		}
	})
}

func TestRebootWithLocalBalancers(t *testing.T) {
	onLocal(t, local(), func(t *testing.T, w *sim.World, _ string) {
		_, _, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(local()), reboot.Workflow(reboot.Options{Timeout: 10 * time.Minute}), nil)
		wantFinished(t, w, local(), err)
	})
}

func TestRotationGivesLocalBalancersTheNewCA(t *testing.T) {
	c := scenario.WithoutCA(local())
	from := filepath.Join(scenario.BaseDirs(t)[1], "pki")
	onLocal(t, local(), func(t *testing.T, w *sim.World, _ string) {
		old := string(w.Host("w-1").Files[templates.HAProxyCAPath].Content)
		for _, o := range []rotate.Options{{From: from}, {Finish: true}} {
			w.MayRotateCA = o.Finish
			_, _, err := scenario.RunWorkflow(t.Context(), w, c, rotate.Workflow(o), nil)
			wantFinished(t, w, c, err)
		}
		if string(w.Host("w-1").Files[templates.HAProxyCAPath].Content) == old {
			t.Error("the balancer of w-1 has the old CA")
		}
	})
}

func TestRestoreAndRemovalOfADeadMasterUpdateLocalBalancers(t *testing.T) {
	t.Parallel()
	c, dir := local(), scenario.BaseDirs(t)[0]
	two := scenario.WithoutCA(inventory.WithoutHost(c, "cp-3"))
	start, backup := scenario.BackedUpCluster(t, c, dir)
	for name, run := range map[string]func(context.Context, *sim.World) (phase.Tally, error){
		"restore": func(ctx context.Context, w *sim.World) (phase.Tally, error) {
			w.API.Remove("nodes", "", "cp-3") // as restore asks
			return scenario.RestoreAll(ctx, w, two, dir, restore.Options{From: backup}, nil, nil)
		},
		"remove --dead": func(ctx context.Context, w *sim.World) (phase.Tally, error) {
			return scenario.RemoveDead(ctx, w, scenario.WithoutCA(c), dir, []string{"cp-3"}, nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.SlowWorld(t, c)
				scenario.Destroy(w, []string{"cp-3"})
				_, err := run(t.Context(), w)
				wantFinished(t, w, two, err)
			})
		})
	}
}

func TestRemoveDoesNotMoveLocalBalancersToAnotherPort(t *testing.T) {
	onLocal(t, local(), func(t *testing.T, w *sim.World, _ string) {
		moved := scenario.WithoutCA(local())
		moved.Spec.Endpoint.Port++
		_, err := scenario.RemoveHost(t.Context(), w, moved, members.RemoveOptions{Host: "cp-2", Force: true}, nil)
		if !errors.As(err, new(*failure.ConflictError)) || !strings.Contains(err.Error(), "the cluster has 127.0.0.1:7443, the inventory wants 127.0.0.1:7444") {
			t.Errorf("error: %v", err)
		}
		wantMasters(t, w, "w-1", "cp-1", "cp-2", "cp-3")
	})
}

func TestRemoveRefusesAWorkersSharedHAProxyBeforeAnyChange(t *testing.T) {
	onLocal(t, local(), func(t *testing.T, w *sim.World, _ string) {
		h := w.Host("w-1")
		h.Put(templates.HAProxyConfigPath, 0o644, string(h.Files[templates.HAProxyConfigPath].Content)+"listen shop\n  bind :80\n")
		tally, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(local()), members.RemoveOptions{Host: "cp-2", Force: true}, nil)
		if !errors.As(err, new(*failure.ConflictError)) || !strings.Contains(err.Error(), "listen shop") || tally.Changed > 0 {
			t.Errorf("%d changes, error %v", tally.Changed, err)
		}
	})
}

func TestARunningClusterDoesNotBecomeLocal(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	for _, from := range []*inventory.Cluster{clusters.Prod(), clusters.BalancedOnMasters(clusters.Prod())} {
		start := scenario.InstalledState(t, from, from)
		fakeclock.Run(t, func(t *testing.T) {
			w := start.SlowWorld(t, from)
			if tally, err := scenario.ApplyAll(t.Context(), w, local(), dir, nil, nil); !errors.As(err, new(*failure.ConflictError)) || tally.Changed > 0 {
				t.Errorf("from %s: %d changes, error %v", from.Spec.LoadBalancer.Mode, tally.Changed, err)
			}
		})
	}
}

func TestStatusAndDrillWithLocalBalancers(t *testing.T) {
	onLocal(t, local(), func(t *testing.T, w *sim.World, dir string) {
		if st := statusOf(t, w, local()); st.State != quorum.Pass {
			t.Fatalf("%s: %q", st.State, st.Problems)
		}
		report, err := scenario.DrillAll(t.Context(), w, local(), dir, &phase.Runner{}, "master", "balancer")
		if err != nil || len(report.Scenarios) != 2 || report.Scenarios[0].Verdict != drill.Pass || report.Scenarios[1].Verdict != drill.LeftOut {
			t.Errorf("%v: %+v", err, report.Scenarios)
		}
	})
}
