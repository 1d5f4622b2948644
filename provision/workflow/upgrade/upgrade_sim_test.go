package upgrade_test

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// upgrading is `ha-install upgrade` as a workflow.
func upgrading(name string, c *inventory.Cluster, start *sim.State, dirs [2]string) scenario.Workflow {
	return scenario.Workflow{
		Name: name, Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.UpgradeAll(ctx, w, scenario.WithoutCA(c), dirs[0], cut)
			return err
		},
		Wrong: func(w *sim.World) string { return strings.Join(scenario.NotUpgraded(w, c), "; ") },
	}
}

func TestUpgradeInTheSimulator(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		tally, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil)
		if err != nil {
			t.Fatal(err)
		}
		if bad := append(w.Violations(), scenario.NotUpgraded(w, c)...); len(bad) > 0 {
			t.Errorf("after %d changes: %q", tally.Changed, bad)
		}
		if tally, err = scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil); err != nil || tally.Changed > 0 {
			t.Errorf("a second upgrade changed %d, error %v", tally.Changed, err)
		}
		if tally, err = scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("apply after it changed %d, error %v", tally.Changed, err)
		}
		kept := layout.PreUpgradeRoot + "/" + clusters.WantedVersion + "/pki/ca.key"
		if _, ok := w.Host("cp-2").Files[kept]; !ok {
			t.Errorf("cp-2 has not kept %s", kept)
		}
		w.MayLoseQuorum = true
		if err := scenario.ResetAll(t.Context(), w, c, nil); err != nil {
			t.Fatal(err)
		}
		if _, ok := w.Host("cp-2").Files[kept]; ok {
			t.Errorf("after a reset cp-2 still has %s: the next cluster's upgrade would not keep its own", kept)
		}
	})
}

func TestUpgradeStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := upgrading("upgrade", c, scenario.InstalledState(t, scenario.AtOlderVersion(c), c), dirs)
	f.About = scenario.NotTheLock
	f.Everywhere(t)
}

func TestUpgradeRefuses(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	older := scenario.AtOlderVersion(c)
	start := scenario.InstalledState(t, older, c)
	edit := func(from, to string) func(*sim.World) {
		return func(w *sim.World) {
			cm := w.API.Get("configmaps", "kube-system", layout.KubeadmConfigMap)
			data := cm["data"].(map[string]any)
			text := data[layout.KubeadmConfigKey].(string)
			if !strings.Contains(text, from) {
				t.Fatalf("kubeadm-config has no %q:\n%s", from, text)
			}
			data[layout.KubeadmConfigKey] = strings.Replace(text, from, to, 1)
			w.API.Set("configmaps", "kube-system", layout.KubeadmConfigMap, cm)
		}
	}
	kubelet := func(node, version string) func(*sim.World) {
		return func(w *sim.World) {
			n := w.API.Get("nodes", "", node)
			n["status"].(map[string]any)["nodeInfo"] = map[string]any{"kubeletVersion": version}
			w.API.Set("nodes", "", node, n)
		}
	}
	trial := *older
	trial.Spec.Hosts = older.Spec.Hosts[:3]
	tests := []struct {
		name    string
		c       *inventory.Cluster
		prepare func(*sim.World)
		want    []string
	}{
		{"an argument that an operator added", c, edit("- name: profiling\n", "- name: event-ttl\n    value: 2h\n  - name: profiling\n"), []string{"kubeadm-config in the cluster", "event-ttl", "--accept-config"}},
		{"a setting of kube-proxy and one of kubelets", c, func(w *sim.World) {
			w.API.Set("configmaps", "kube-system", "kube-proxy", corev1.ConfigMap{Data: map[string]string{"config.conf": "mode: ipvs\nbindAddress: 0.0.0.0\n"}})
			w.API.Set("configmaps", "kube-system", "kubelet-config", corev1.ConfigMap{Data: map[string]string{"kubelet": "maxPods: 250\n"}})
		}, []string{"kube-proxy: mode: ipvs, will be unset", "kubelet-config: maxPods: 250", "--accept-config"}},
		{"another network", c, edit("podSubnet: 10.244.0.0/16", "podSubnet: 10.9.0.0/16"), []string{"podCIDR", "10.9.0.0/16"}},
		{"a kubelet that is too old", c, kubelet("w-1", "v1.32.1"), []string{"w-1", "v1.32.1"}},
		{"a kubelet downgrade", c, kubelet("w-1", "v1.37.0"), []string{"w-1", "v1.37.0"}},
		{"one master", &trial, func(w *sim.World) { scenario.Destroy(w, []string{"cp-2", "cp-3"}) }, []string{"three masters", "has 1"}},
		{"one of three masters", &trial, nil, []string{"the inventory lacks: cp-2, cp-3"}},
		{"a pod without a controller", c, func(w *sim.World) {
			w.API.Set("pods", "shop", "alone", corev1.Pod{Spec: corev1.PodSpec{NodeName: "w-1"}, Status: corev1.PodStatus{Phase: corev1.PodRunning}})
		}, []string{"w-1", "shop/alone", "no controller"}},
		{"a broken member", c, func(w *sim.World) { w.Host("cp-2").Down = true }, []string{"cp-2"}},
		{"fault 12: a master runs an etcd from before a restore", c, func(w *sim.World) { w.Host("cp-2").RunStrayEtcd() }, []string{"cp-2", "healthy 2"}},
		{"the same master, cordoned by an upgrade that stopped before it changed it", c, func(w *sim.World) {
			w.Host("cp-2").RunStrayEtcd()
			node := w.API.Get("nodes", "", "cp-2")
			node["spec"] = kubeapi.Object{"unschedulable": true}
			node["metadata"].(kubeapi.Object)["annotations"] = kubeapi.Object{kube.CordonedBy: "upgrade"}
			w.API.Set("nodes", "", "cp-2", node)
		}, []string{"cp-2", "healthy 2"}},
		{"fault 25: a member's data differs from the others'", c, func(w *sim.World) { w.Corrupt("cp-3") }, []string{"cp-3", "CORRUPT"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				if tt.prepare != nil {
					tt.prepare(w)
				}
				before := w.Snapshot(nil)
				tally, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(tt.c), dirs[0], nil)
				if err == nil {
					t.Fatalf("not refused; %d changes", tally.Changed)
				}
				for _, text := range tt.want {
					if !strings.Contains(err.Error(), text) {
						t.Errorf("%q does not say %q", err, text)
					}
				}
				if after := w.Snapshot(nil); after != before {
					t.Errorf("something was changed before it was refused:\n%s", cmp.Diff(strings.Split(before, "\n"), strings.Split(after, "\n")))
				}
			})
		})
	}
}

// TestPlanOfAnUpgradeIsWhatItDoes plans and upgrades from the beginning and
// from states that a killed upgrade leaves.
func TestPlanOfAnUpgradeIsWhatItDoes(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := upgrading("upgrade", c, scenario.InstalledState(t, scenario.AtOlderVersion(c), c), dirs)
	f.About = scenario.NotTheLock
	_, _, points := f.Undisturbed(t)
	for _, p := range scenario.SamplePoints(points) {
		if p.State.Steps() > 0 {
			continue // an upgrade waits for running steps and a plan does not, so they see different states
		}
		fakeclock.Run(t, func(t *testing.T) {
			w := f.World(t, p.State)
			plan, err := scenario.PlanBy(t.Context(), t, w, scenario.WithoutCA(c), dirs[0], func(ctx context.Context, sess *session.Session) (session.Plan, error) {
				return upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w)}).Plan(ctx, sess, nil)
			})
			if err != nil {
				t.Fatalf("%s: %v", p.Story, err)
			}
			if n := plan.Count(phase.NotKnown); n > 0 {
				t.Errorf("%s: the plan has unknown steps: %q", p.Story, scenario.InState(plan, phase.NotKnown))
			}
			ctx := w.Begin(t.Context(), nil)
			sess := session.Connect(ctx, scenario.WithoutCA(c), dirs[0], w.Dial)
			defer sess.Close()
			var changed []string
			run := &phase.Runner{Events: func(e phase.Event) {
				if e.Kind == phase.Finished {
					changed = append(changed, phase.Phase{Name: e.Phase, Host: e.Host}.ID())
				}
			}}
			if err := upgrade.Workflow(upgrade.Options{Backup: scenario.BackupsIn(w)}).Run(ctx, sess, &plan, run); err != nil {
				t.Fatalf("%s: %v", p.Story, err)
			}
			scenario.CompareWith(t, p.Story, plan, changed)
		})
	}
}
