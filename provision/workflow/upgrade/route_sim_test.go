package upgrade_test

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// journey is an upgrade from v1.35 to v1.37, whose etcd needs a patch that v1.36 lacks.
type journey struct {
	scenario.Workflow
	dir string
	via []string
}

func newJourney(t *testing.T) *journey {
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	j := &journey{dir: dir, via: []string{bundleOf(t, dir, clusters.WantedVersion)}}
	j.Workflow = upgrading("upgrade by two minors", scenario.WithEtcd37(t, c, dir, "3.6.18-0"), scenario.InstalledState(t, scenario.AtOlderVersion(c), c), [2]string{dir})
	j.Run = func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
		_, err := j.upgrade(w.Begin(ctx, cut), w, upgrade.Options{}, nil)
		return err
	}
	return j
}

func bundleOf(t *testing.T, dir, version string) string {
	file := filepath.Join(dir, version+".tar")
	scenario.WriteBundleFor(t, file, version, map[string]string{"": "0"}, bundle.Item{
		Path: "images/etcd.tar", Kind: bundle.KindImage, Roles: []inventory.Role{inventory.RoleControlPlane}, Mode: 0o644,
		Images: []string{"registry.k8s.io/etcd:" + sim.OldEtcd},
	})
	return file
}

// upgrade returns the phases that changed something.
func (j *journey) upgrade(ctx context.Context, w *sim.World, o upgrade.Options, approved *session.Plan) (changed []string, err error) {
	s := session.Connect(ctx, scenario.WithoutCA(j.Cluster), j.dir, w.Dial)
	defer func() { _ = s.Close() }()
	o.Via, o.Backup = j.via, scenario.BackupsIn(w)
	err = upgrade.Workflow(o).Run(ctx, s, approved, &phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Finished {
			changed = append(changed, phase.Phase{Name: e.Phase, Host: e.Host}.ID())
		}
	}})
	return changed, err
}

func (j *journey) plan(t *testing.T, w *sim.World) session.Plan {
	t.Helper()
	plan, err := scenario.PlanBy(t.Context(), t, w, scenario.WithoutCA(j.Cluster), j.dir, func(ctx context.Context, s *session.Session) (session.Plan, error) {
		return upgrade.Workflow(upgrade.Options{Via: j.via, Backup: scenario.BackupsIn(w)}).Plan(ctx, s, nil)
	})
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// kubeletsIn returns the versions that a plan takes a node's kubelet to.
func kubeletsIn(plan session.Plan, host string) (versions []string) {
	for _, step := range plan.Steps {
		for _, c := range step.Changes {
			if step.Host == host && c.Kind == phase.ChangeRestart && strings.HasSuffix(c.Name, "kubelet") && strings.Contains(c.Text, "->") {
				versions = append(versions, strings.TrimSuffix(strings.Fields(c.Text)[2], ","))
			}
		}
	}
	return versions
}

// travel plans and runs the upgrade, and compares the versions that the nodes pass with both.
func (j *journey) travel(t *testing.T, w *sim.World, master, worker []string) (changed []string) {
	t.Helper()
	plan, seen := j.plan(t, w), map[string][]string{}
	after := func(_ context.Context, host string) error {
		_, kubelet := w.Host(host).Runs()
		seen[host] = append(seen[host], kubelet)
		return nil
	}
	changed, err := j.upgrade(w.Begin(t.Context(), nil), w, upgrade.Options{After: after}, nil)
	if bad := append(w.Violations(), scenario.NotUpgraded(w, j.Cluster)...); err != nil || len(bad) > 0 {
		t.Fatal(err, bad)
	}
	for host, want := range map[string][]string{"cp-1": master, "cp-2": master, "cp-3": master, "w-1": worker} {
		if planned := kubeletsIn(plan, host); !slices.Equal(seen[host], want) || !slices.Equal(planned, want) {
			t.Errorf("%s was planned to pass %q, and passed %q; want %q", host, planned, seen[host], want)
		}
	}
	if again := j.plan(t, w); !again.NoChanges() {
		t.Errorf("the same command would change %q", scenario.InState(again, phase.ToChange))
	}
	return changed
}

func TestTwoMinorsRestartNothingTwiceThatCanWait(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := j.World(t, j.Start)
		changed := j.travel(t, w, []string{clusters.WantedVersion, "v1.37.3"}, []string{"v1.37.3"})
		for id, want := range map[string]int{"cp-1: etcd-step": 0, "cp-1: upgrade": 2, "w-1: drain": 1, "kube-proxy": 1, "backup": 2} {
			if n := len(slices.DeleteFunc(slices.Clone(changed), func(s string) bool { return s != id })); n != want {
				t.Errorf("%s ran %d times, want %d", id, n, want)
			}
		}
		if v := w.Host("cp-1").EtcdVersion(); v != "3.7.5" {
			t.Errorf("etcd is %s", v)
		}
		if tally, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(j.Cluster), j.dir, nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("apply after it changed %d, error %v", tally.Changed, err)
		}
	})
}

func TestAnApprovedPlanOfTwoMinorsRuns(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := j.World(t, j.Start)
		plan := j.plan(t, w)
		same := j.via
		j.via = []string{bundleOf(t, j.dir, "v1.36.4")}
		if _, err := j.upgrade(w.Begin(t.Context(), nil), w, upgrade.Options{}, &plan); err == nil || !strings.Contains(err.Error(), "the software of v1.36.4 was added") {
			t.Errorf("with another release on the way: %v", err)
		}
		j.via = same
		if _, err := j.upgrade(w.Begin(t.Context(), nil), w, upgrade.Options{}, &plan); err != nil || j.Wrong(w) != "" {
			t.Error(err, j.Wrong(w))
		}
	})
}

func TestFourMinorsTakeWorkersAlongOnlyForTheSkew(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	oldest := *clusters.Prod()
	oldest.Spec.Kubernetes.Version, oldest.Spec.Software.Bundle = "v1.33.5", bundleOf(t, j.dir, "v1.33.5")
	masters := []string{"v1.34.2", "v1.35.4", "v1.36.3", "v1.37.3"}
	j.via = append(j.via, bundleOf(t, j.dir, masters[0]), bundleOf(t, j.dir, masters[1]))
	start := scenario.InstalledState(t, &oldest, &oldest)
	fakeclock.Run(t, func(t *testing.T) {
		w := j.World(t, start)
		flags := string(w.Host("w-1").Files[kubeletflags.File].Content)
		w.Host("w-1").Put(kubeletflags.File, 0o644, strings.Replace(flags, `="`, `="--pod-infra-container-image=registry.k8s.io/pause:3.10 `, 1))
		changed := j.travel(t, w, masters, masters[2:])
		if n := len(slices.DeleteFunc(changed, func(s string) bool { return s != "kube-proxy" })); n != 2 {
			t.Errorf("kube-proxy was upgraded %d times, want 2", n)
		}
		if now := string(w.Host("w-1").Files[kubeletflags.File].Content); now != flags {
			t.Errorf("the worker skipped the kubeadm that removes a flag, and has %s; want %s", now, flags)
		}
	})
}

// What would stop the last step stops the first.
func TestTwoMinorsAreRefusedBeforeTheFirst(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, want string
		prepare    func(*testing.T, *journey, *sim.World)
	}{
		{"an API that only the target removes", "v1.37.3 does not serve APIs that clients have used since the API servers started: things.v1beta1.example.org", func(_ *testing.T, _ *journey, w *sim.World) {
			w.API.Metrics += "# TYPE apiserver_requested_deprecated_apis gauge\n" +
				`apiserver_requested_deprecated_apis{group="example.org",removed_release="1.37",resource="things",subresource="",version="v1beta1"} 1` + "\n"
		}},
		{"an unlisted kubelet that only the target does not support", "API servers of v1.37.3 do not support the kubelets of w-9 (v1.33.1)", func(_ *testing.T, _ *journey, w *sim.World) {
			n := w.API.Get("nodes", "", "w-1")
			n["metadata"] = map[string]any{"name": "w-9"}
			n["status"].(map[string]any)["nodeInfo"] = map[string]any{"kubeletVersion": "v1.33.1"}
			w.API.Set("nodes", "", "w-9", n)
		}},
		{"a pod on a worker that only the last step drains", "shop/alone", func(_ *testing.T, _ *journey, w *sim.World) {
			w.API.Set("pods", "shop", "alone", map[string]any{"spec": map[string]any{"nodeName": "w-1"}, "status": map[string]any{"phase": "Running"}})
		}},
		{"no bundle on the way", "--via", func(_ *testing.T, j *journey, _ *sim.World) { j.via = nil }},
		{"the bundle of another minor", "there is no bundle of v1.36", func(t *testing.T, j *journey, _ *sim.World) { j.via = []string{bundleOf(t, j.dir, "v1.34.1")} }},
		{"two bundles of a minor", "are of the same minor", func(t *testing.T, j *journey, _ *sim.World) { j.via = append(j.via, bundleOf(t, j.dir, "v1.36.9")) }},
		{"a bundle of the target's minor", "not of a minor before the target", func(t *testing.T, j *journey, _ *sim.World) { j.via = append(j.via, bundleOf(t, j.dir, "v1.37.1")) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			j := newJourney(t)
			fakeclock.Run(t, func(t *testing.T) {
				w := j.World(t, j.Start)
				tt.prepare(t, j, w)
				before := w.Snapshot(nil)
				changed, err := j.upgrade(w.Begin(t.Context(), nil), w, upgrade.Options{}, nil)
				if err == nil || !strings.Contains(err.Error(), tt.want) || w.Snapshot(nil) != before {
					t.Errorf("changed %q, error %v; want no change, and %q", changed, err, tt.want)
				}
			})
		})
	}
}

func TestTwoMinorsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	j.About, j.Copies = scenario.NotTheLock, layout.PreUpgradeRoot+"/v1.37.3"
	j.Everywhere(t)
}
