package upgrade_test

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// changing returns c with a change to the named hosts.
func changing(c *inventory.Cluster, change func(*inventory.Host), names ...string) *inventory.Cluster {
	changed := *c
	changed.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	for i, ih := range changed.Spec.Hosts {
		if slices.Contains(names, ih.Name) {
			change(&changed.Spec.Hosts[i])
		}
	}
	return &changed
}

func ownKubelet(maxPods int, flag string) func(*inventory.Host) {
	return func(ih *inventory.Host) {
		ih.KubeletConfiguration, ih.KubeletArgs = map[string]any{"maxPods": maxPods}, []inventory.Arg{{Name: flag, Value: "2"}}
	}
}

// firstTaint is the flag that the kubelet of a joined master has until its next restart.
const firstTaint = "--register-with-taints=node-role.kubernetes.io/control-plane:NoSchedule"

// kubeletOf returns the flags that a kubelet was started with, without its address, and with its own maxPods.
func kubeletOf(w *sim.World, name string) string {
	var found []string
	for flag := range strings.FieldsSeq(w.Host(name).Units["kubelet.service"].Flags) {
		if dir, is := strings.CutPrefix(flag, "--config-dir="); is {
			_, pods, _ := strings.Cut(string(w.Host(name).Files[path.Join(dir, templates.KubeletDropInName)].Content), "maxPods: ")
			flag = "maxPods=" + strings.TrimSpace(pods)
		}
		if !strings.HasPrefix(flag, "--node-ip=") {
			found = append(found, flag)
		}
	}
	return strings.Join(found, " ")
}

// turnsOf runs an upgrade. It returns the hosts that it restarts, and those that it drains.
func turnsOf(t *testing.T, w *sim.World, c *inventory.Cluster, dir, group string) string {
	t.Helper()
	ctx := w.Begin(t.Context(), nil)
	s := session.Connect(ctx, scenario.WithoutCA(c), dir, w.Dial)
	defer s.Close()
	var turns []string
	run := phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Finished && (e.Phase == "upgrade" || e.Phase == "drain") {
			turns = append(turns, e.Phase+" "+e.Host)
		}
	}}
	if err := upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w), Group: group}).Run(ctx, s, nil, &run); err != nil {
		t.Fatal(err)
	}
	if bad := w.Violations(); len(bad) > 0 {
		t.Errorf("%q", bad)
	}
	slices.Sort(turns)
	return strings.Join(turns, ", ")
}

func expect(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestOwnKubeletSettingsReachOnlyTheirNodes(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, changed := scenario.InstalledState(t, c, c), changing(c, ownKubelet(60, "v"), "cp-2", "w-1")
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		file := w.Host("w-1").Files[kubeletflags.File]
		w.Host("w-1").Put(kubeletflags.File, file.Mode, strings.Replace(string(file.Content), "--node-ip", "--by-hand=1 --node-ip", 1))
		expect(t, "a flag that somebody added", turnsOf(t, w, c, dirs[0], ""), "")

		plan, err := scenario.PlanOf(t.Context(), t, w, scenario.WithoutCA(changed), dirs[0])
		turns := slices.DeleteFunc(scenario.InState(plan, phase.ToChange), func(id string) bool { return !strings.HasSuffix(id, ": upgrade") })
		expect(t, "apply's plan", fmt.Sprint(turns, err), "[cp-2: upgrade w-1: upgrade] <nil>")
		expect(t, "w-1 before", kubeletOf(w, "w-1"), "")
		expect(t, "cp-2 before", kubeletOf(w, "cp-2"), firstTaint)

		expect(t, "new settings", turnsOf(t, w, changed, dirs[0], ""), "upgrade cp-2, upgrade w-1")
		expect(t, "w-1", kubeletOf(w, "w-1"), "--by-hand=1 maxPods=60 --v=2")
		expect(t, "cp-2", kubeletOf(w, "cp-2"), "maxPods=60 --v=2")
		expect(t, "the same settings", turnsOf(t, w, changed, dirs[0], ""), "")

		expect(t, "settings taken back", turnsOf(t, w, c, dirs[0], ""), "upgrade cp-2, upgrade w-1")
		expect(t, "in the end", kubeletOf(w, "w-1")+kubeletOf(w, "cp-2"), "--by-hand=1")
	})
}

func TestNodesJoinWithTheirOwnSettings(t *testing.T) {
	t.Parallel()
	plain, dirs := clusters.Prod(), scenario.BaseDirs(t)
	c := changing(plain, func(ih *inventory.Host) {
		ownKubelet(60, "v")(ih)
		ih.Containerd = map[string]any{"oom_score": -900}
	}, "cp-1", "cp-3", "w-1")
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		want := map[string]string{
			"cp-1": "maxPods=60 --v=2 true",
			"cp-2": firstTaint + " false",
			"cp-3": "maxPods=60 --v=2 " + firstTaint + " true",
			"w-1":  "maxPods=60 --v=2 true",
		}
		for _, ih := range c.Nodes() {
			got := fmt.Sprint(kubeletOf(w, ih.Name), " ", strings.Contains(string(w.Host(ih.Name).Files[templates.ContainerdConfigPath].Content), "oom_score = -900"))
			expect(t, ih.Name, got, want[ih.Name])
		}
		expect(t, "an upgrade after the install", turnsOf(t, w, c, dirs[0], ""), "")
		expect(t, "settings taken back", turnsOf(t, w, plain, dirs[0], ""), "upgrade cp-1, upgrade cp-3, upgrade w-1")
		expect(t, "in the end", kubeletOf(w, "cp-1")+kubeletOf(w, "cp-3")+kubeletOf(w, "w-1"), "")
	})
}

// A kubelet does not start if its policy contradicts its checkpoints, and running pods would lose their CPUs.
func TestANodeWithItsOwnPolicyIsDrainedForEachRestart(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	static := changing(c, func(ih *inventory.Host) { ih.KubeletConfiguration = map[string]any{"cpuManagerPolicy": "static"} }, "w-1")
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		expect(t, "a new policy", turnsOf(t, w, static, dirs[0], ""), "drain w-1, upgrade w-1")
		expect(t, "no change", turnsOf(t, w, static, dirs[0], ""), "")
		expect(t, "the policy taken back", turnsOf(t, w, c, dirs[0], ""), "drain w-1, upgrade w-1")
	})
}

func TestAnUpgradeStopsAfterOneGroup(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	c.Spec.Hosts = append(c.Spec.Hosts, inventory.Host{Name: "w-2", Address: "198.51.100.32", InternalAddress: "198.51.100.32", Role: inventory.RoleWorker, Group: "canary"})
	older := scenario.AtOlderVersion(c)
	start := scenario.InstalledState(t, older, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if err := scenario.UpgradeWith(t.Context(), w, scenario.WithoutCA(c), dirs[0], upgrade.Options{Group: "none"}); !strings.Contains(fmt.Sprint(err), "no node in the group") {
			t.Errorf("an unknown group: %v", err)
		}
		turnsOf(t, w, c, dirs[0], "canary")
		for name, want := range map[string]*inventory.Cluster{"cp-1": c, "cp-2": c, "cp-3": c, "w-2": c, "w-1": older} {
			_, kubelet := w.Host(name).Runs()
			expect(t, name, kubelet, want.Spec.Kubernetes.Version)
		}
		expect(t, "the same group again", turnsOf(t, w, c, dirs[0], "canary"), "")
		expect(t, "the rest", turnsOf(t, w, c, dirs[0], ""), "drain w-1, upgrade w-1")
		expect(t, "not upgraded", strings.Join(scenario.NotUpgraded(w, c), "; "), "")
	})
}

// One flag leaves, one comes, and the configuration changes.
func TestUpgradeOfOwnSettingsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	before, changed := changing(c, ownKubelet(50, "v"), "cp-2", "w-1"), changing(c, ownKubelet(60, "node-status-max-images"), "cp-2", "w-1")
	f := upgrading("upgrade of a group's settings", changed, scenario.InstalledState(t, before, c), dirs)
	f.About = scenario.NotTheLock
	f.Wrong = func(w *sim.World) string {
		wrong := scenario.NotUpgraded(w, changed)
		for _, name := range []string{"cp-2", "w-1"} {
			if got := kubeletOf(w, name); got != "maxPods=60 --node-status-max-images=2" {
				wrong = append(wrong, name+" runs with "+got)
			}
		}
		return strings.Join(wrong, "; ")
	}
	f.Then = func(ctx context.Context, w *sim.World) error {
		tally, err := scenario.UpgradeAll(ctx, w, scenario.WithoutCA(changed), dirs[0], nil)
		if err == nil && tally.Changed > 0 {
			err = fmt.Errorf("another upgrade made %d changes", tally.Changed)
		}
		return err
	}
	f.Everywhere(t)
}
