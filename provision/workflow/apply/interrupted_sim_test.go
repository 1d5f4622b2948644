package apply_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// preparing is apply up to kubeadm init.
func preparing(name string, c *inventory.Cluster, start *sim.State, dirs [2]string) scenario.Workflow {
	return scenario.Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, again bool, cut *sim.Cut) error {
			with, dir := scenario.RunInputs(w, c, dirs, again)
			_, err := scenario.Prepare(ctx, w, with, dir, cut)
			return err
		},
		Wrong: func(w *sim.World) string { return strings.Join(scenario.UnequalSecrets(w, c), "; ") },
		Then: func(ctx context.Context, w *sim.World) error {
			with, dir := scenario.RunInputs(w, c, dirs, true)
			tally, err := scenario.Prepare(ctx, w, with, dir, nil)
			if err != nil || tally.Changed > 0 {
				return fmt.Errorf("the third run changed %d phases, error %w", tally.Changed, err)
			}
			return nil
		},
	}
}

func TestPreparingBareHostsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	preparing("apply on bare hosts, up to kubeadm init", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs).Everywhere(t)
}

func TestPreparingWhereAMasterHasDataStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.BuildState(t, c, func(t *testing.T, w *sim.World) { withMember(t, w, c, dirs) })
	f := preparing("apply where one of three masters has data already, up to kubeadm init", scenario.WithoutCA(c), start, dirs)
	f.About = func(c sim.Call) bool {
		return strings.Contains(c.Name, "/etc/kubernetes") || strings.Contains(c.Name, "cluster.json")
	}
	f.Everywhere(t)
}

func TestApplyFromInitOnStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.LabeledCluster(t), scenario.BaseDirs(t)
	start := scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		if _, err := scenario.Prepare(t.Context(), w, c, dirs[0], nil); err != nil {
			t.Fatal(err)
		}
	})
	f := scenario.Applying("apply from kubeadm init on", c, start, dirs)
	f.About = scenario.NotTheLock
	f.Everywhere(t)
}

func TestApplyOnAFinishedClusterStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := scenario.Applying("apply on a finished cluster", c, scenario.InstalledState(t, c, c), dirs)
	f.Everywhere(t)
}

func TestScaleOutStoppedAnywhere(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	five := scenario.FiveMasters(three)
	f := scenario.Applying("apply from 3 to 5 masters and another worker", five, scenario.InstalledState(t, three, five), dirs)
	f.About = func(c sim.Call) bool { // cp-5 joins as cp-4 does
		return c.Host == "cp-4" || c.Host == "w-2" || strings.HasPrefix(c.Name, "etcd ") || strings.Contains(c.Name, "/api")
	}
	f.Everywhere(t)
}

// Files change on running hosts. Every daemon must load them, wherever the run was interrupted.
func TestChangedInventoryStoppedAnywhere(t *testing.T) {
	t.Parallel()
	before, dirs := clusters.Prod(), scenario.BaseDirs(t)
	c := scenario.LabeledCluster(t)
	c.Spec.LoadBalancer.VirtualRouterID = 77 // keepalived's
	c.Spec.Containerd = map[string]any{"debug": map[string]any{"level": "info"}}
	f := scenario.Applying("apply of a changed inventory", c, scenario.InstalledState(t, before, c), dirs)
	f.About = scenario.NotTheLock
	f.Wrong = func(w *sim.World) string {
		if text := w.Snapshot(nil); strings.Contains(text, "old configuration") || !strings.Contains(text, `"site":"east"`) {
			return "a daemon still uses its old configuration:\n" + text
		}
		return scenario.Unfinished(w, c)
	}
	f.Everywhere(t)
}

// The run resumes an interrupted join and is interrupted again.
func TestResumedJoinStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	var starts []scenario.Point
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		w.Watch(func(m sim.Moment) {
			if m.Host == "cp-2" && strings.Contains(m.Name, "column-start") || m.Name == "etcd add https://198.51.100.22:2380" {
				starts = append(starts, scenario.Point{Story: m.Name, State: m.Keep()})
			}
		})
		scenario.MustApply(t, w, c, dirs[0])
	})
	starts = slices.DeleteFunc(starts, func(p scenario.Point) bool { return p.State.Steps() > 0 }) // running steps finish by themselves
	for _, step := range []string{controlplane.StepStart, controlplane.StepSettle} {
		for act := range map[string]int{controlplane.StepStart: 2, controlplane.StepSettle: 6}[step] { // the host lost its power after this one
			name := fmt.Sprintf("act %d of %s-1", act+1, step)
			starts = append(starts, scenario.Point{Story: "a reboot after " + name, State: rebooted(t, c, dirs, name)})
		}
	}
	for i, p := range starts {
		alike := slices.IndexFunc(starts[:i], func(o scenario.Point) bool { return o.State.Differs(p.State, scenario.Placeholder) == "" })
		if alike >= 0 { // a rolled-back join always leaves the same state
			t.Logf("%s: the same state as after %s", p.Story, starts[alike].Story)
			continue
		}
		f := scenario.Applying("apply after a join that was interrupted at "+p.Story, c, p.State, dirs)
		f.About = ofTheJoin
		t.Run(p.Story, f.Everywhere)
	}
}

// States differ in files and processes, but not in journals.
func TestStatesDiffer(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	after := func(f func(t *testing.T, w *sim.World)) string {
		var state *sim.State
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			f(t, w)
			state = w.Keep()
		})
		return start.Differs(state, scenario.Placeholder)
	}
	for what, f := range map[string]func(t *testing.T, w *sim.World){
		"an API server that ended": func(_ *testing.T, w *sim.World) { w.Host("cp-2").EndAPI() },
		"pods older than a key": func(_ *testing.T, w *sim.World) {
			w.Host("cp-2").Put(kubehost.PKIDir+"/apiserver.key", 0o600, "another key")
		},
		"a file": func(_ *testing.T, w *sim.World) { w.Host("w-1").Put("/etc/motd", 0o644, "") },
	} {
		if after(f) == "" {
			t.Errorf("%s makes no difference", what)
		}
	}
	noted := func(_ *testing.T, w *sim.World) { w.Host("cp-1").Journals["an operation"] = []string{"{}"} }
	if text := after(noted); text != "" {
		t.Errorf("a journal makes a difference:\n%s", text)
	}
}

// ofTheJoin selects the calls that resume or roll back an interrupted join.
func ofTheJoin(c sim.Call) bool {
	return c.Writes && (c.Host == "cp-2" && scenario.NotTheLock(c) || strings.HasPrefix(c.Name, "etcd "))
}

// rebooted returns the state after a run failed because the joining host lost power.
func rebooted(t *testing.T, c *inventory.Cluster, dirs [2]string, act string) *sim.State {
	return scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		cut := sim.Cut{Host: "cp-2", Name: act, Nth: 1, When: sim.After, Fault: sim.Reboots}
		if _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], &cut, nil); err == nil {
			t.Errorf("a reboot in the join was not noticed")
		}
		w.WaitForHosts()
	})
}

func TestResetStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	scenario.Resetting("reset", c, scenario.InstalledState(t, c, c), dirs).Everywhere(t)
}

// Each run is killed at a random point of the remaining work, until one finishes.
func TestManyKillsInARow(t *testing.T) {
	t.Parallel()
	walks, kills := 2*scenario.FaultsPerKind(), 5
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := scenario.Applying("apply on bare hosts", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs)
	for walk := range walks {
		f.Walk(t, rand.New(rand.NewPCG(scenario.Seed(), uint64(walk))), kills)
	}
	t.Logf("%d runs were killed", walks*kills)
}

// withMember makes cp-2 the one master of a running cluster.
func withMember(t *testing.T, w *sim.World, _ *inventory.Cluster, _ [2]string) {
	sets, err := casets.Pair()
	if err != nil {
		t.Fatal(err)
	}
	h := w.Host("cp-2")
	h.Put(layout.MarkerFile, 0o644, `{"cluster":"prod"}`)
	h.Put(layout.EtcdMemberDir+"/snap/db", 0o600, "all there is")
	h.Put(layout.EtcdManifest, 0o600, "a pod")
	for _, f := range (&node.Secrets{CA: sets[0], Encryption: templates.EncryptionConfig([32]byte{1})}).Archive() {
		h.Put(f.Path, f.Mode, string(f.Content))
	}
}
