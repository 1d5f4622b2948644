package upgrade_test

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// crossing is an upgrade from etcd 3.6.8 to 3.7. Its cut points are those of the etcd step.
func crossing(t *testing.T) (scenario.Workflow, string) {
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := upgrading("etcd step", scenario.WithEtcd37(t, c, dirs[0], "3.6.18-0"), scenario.InstalledWithOldEtcd(t, c), dirs)
	f.About = func(c sim.Call) bool {
		return slices.ContainsFunc([]string{"etcd-step", "manifest-etcd", "move leader"}, func(of string) bool { return strings.Contains(c.Name, of) })
	}
	return f, dirs[0]
}

func TestEtcdStepComesFirst(t *testing.T) {
	t.Parallel()
	f, dir := crossing(t)
	c := scenario.WithoutCA(f.Cluster)
	fakeclock.Run(t, func(t *testing.T) {
		w := f.World(t, f.Start)
		var seen, changed []string
		hook := func(_ context.Context, host string) error {
			if host != "w-1" {
				seen = append(seen, w.Host(host).EtcdVersion())
			}
			return nil
		}
		flow := upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w), Before: hook, After: hook})
		plan, err := scenario.PlanBy(t.Context(), t, w, c, dir, func(ctx context.Context, s *session.Session) (session.Plan, error) {
			return flow.Plan(ctx, s, nil)
		})
		if err != nil {
			t.Fatal(err)
		}
		ctx := w.Begin(t.Context(), nil)
		s := session.Connect(ctx, c, dir, w.Dial)
		err = flow.Run(ctx, s, &plan, &phase.Runner{Events: func(e phase.Event) {
			if e.Kind == phase.Finished {
				changed = append(changed, phase.Phase{Name: e.Phase, Host: e.Host}.ID())
			}
		}})
		s.Close()
		if bad := append(w.Violations(), scenario.NotUpgraded(w, c)...); err != nil || len(bad) > 0 {
			t.Fatal(err, bad)
		}
		scenario.CompareWith(t, f.Name, plan, changed)
		if want := strings.Fields(strings.Repeat("3.6.8 3.6.18 ", 3) + strings.Repeat("3.6.18 3.7.5 ", 3)); !slices.Equal(seen, want) {
			t.Errorf("the hooks saw %q, want %q", seen, want)
		}
		if moves := slices.DeleteFunc(w.Trace(), func(c sim.Call) bool { return !strings.Contains(c.Name, "move leader") }); len(moves) != 2 {
			t.Errorf("want one move of leadership in each round: %v", moves)
		}
		for path, file := range w.Host("cp-1").Files {
			if strings.Contains(string(file.Content), "3.6.18") && path != scenario.AppliedFile { // the inventory names it
				t.Errorf("%s still names the step", path)
			}
		}
		if tally, err := scenario.UpgradeAll(t.Context(), w, c, dir, nil); err != nil || tally.Changed > 0 {
			t.Errorf("a second upgrade changed %d, error %v", tally.Changed, err)
		}
	})
}

func TestEtcdStepStoppedAnywhere(t *testing.T) {
	t.Parallel()
	f, _ := crossing(t)
	f.Everywhere(t)
}

// The script is killed at each command, and the operator runs apply before the next upgrade.
func TestEtcdStepWhoseScriptIsKilled(t *testing.T) {
	t.Parallel()
	f, dir := crossing(t)
	run, old := f.Run, scenario.WithOldEtcd(t, clusters.Prod(), dir)
	f.Run = func(ctx context.Context, w *sim.World, again bool, cut *sim.Cut) error {
		if again {
			_, _ = scenario.ApplyAll(ctx, w, scenario.WithoutCA(old), dir, nil, nil) // it may refuse
		}
		return run(ctx, w, again, cut)
	}
	f.InjectFaults(t, func(trace []sim.Call) []sim.Cut { return scenario.FaultsOf(trace)[sim.KillsStep] })
}

func TestEtcdStepAfterItsManifestWasLost(t *testing.T) {
	t.Parallel()
	f, dir := crossing(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := f.World(t, f.Start)
		h := w.Host("cp-3")
		h.Put(layout.EtcdStepFile, 0o600, string(h.Files[layout.EtcdManifest].Content))
		h.Put(layout.EtcdManifest, 0o600, "")
		h.EndEtcd()
		scenario.MustUpgrade(t, w, f.Cluster, dir)
	})
}

// The test follows the refusal's advice.
func TestEtcdStepWithoutAnImage(t *testing.T) {
	t.Parallel()
	f, dir := crossing(t)
	c := scenario.WithEtcd37(t, f.Cluster, dir, "")
	fakeclock.Run(t, func(t *testing.T) {
		w := f.World(t, f.Start)
		for _, step := range []string{"", "3.6.10-0", "3.7.1-0"} {
			dir := t.TempDir()
			tally, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(scenario.WithEtcd37(t, c, dir, step)), dir, nil)
			if err == nil || !strings.Contains(err.Error(), "etcd.local.imageTag") || tally.Changed > 0 {
				t.Fatalf("step %q: %d changes, error %v", step, tally.Changed, err)
			}
		}
		pinned := *c
		pinned.Spec.Kubeadm.ClusterConfiguration = map[string]any{"etcd": map[string]any{"local": map[string]any{"imageTag": "3.6.11-0"}}}
		scenario.MustUpgrade(t, w, &pinned, dir)
		scenario.MustUpgrade(t, w, c, dir)
		if is := w.Host("cp-2").EtcdVersion(); is != "3.7.5" {
			t.Errorf("etcd is %s", is)
		}
	})
}

// A bundle without any etcd image hides the target version from the upgrade.
func TestSimulatorNoticesAMissingEtcdStep(t *testing.T) {
	t.Parallel()
	f, _ := crossing(t)
	c, dir := scenario.WithoutCA(f.Cluster), t.TempDir()
	scenario.WriteBundleFor(t, filepath.Join(dir, c.Spec.Software.Bundle), c.Spec.Kubernetes.Version, map[string]string{"": "1"})
	fakeclock.Run(t, func(t *testing.T) {
		w := f.World(t, f.Start)
		_, err := scenario.UpgradeAll(t.Context(), w, c, dir, nil)
		if bad := strings.Join(w.Violations(), "; "); !strings.Contains(bad, "starts etcd 3.7 while") {
			t.Errorf("violations %q, error %v", bad, err)
		}
	})
}
