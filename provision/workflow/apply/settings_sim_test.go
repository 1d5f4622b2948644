package apply_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func apiServerFlag(name, value string) map[string]any {
	return map[string]any{"apiServer": map[string]any{"extraArgs": []any{map[string]any{"name": name, "value": value}}}}
}

// withSettings gives the API servers a flag and the kubelets a field, both with the value n.
func withSettings(c *inventory.Cluster, n int) *inventory.Cluster {
	changed := *scenario.WithoutCA(c)
	changed.Spec.Kubeadm.ClusterConfiguration = apiServerFlag("max-requests-inflight", fmt.Sprint(n))
	changed.Spec.Kubeadm.KubeletConfiguration = map[string]any{"maxPods": n}
	return &changed
}

func fileOn(w *sim.World, name, path string) string { return string(w.Host(name).Files[path].Content) }

// lacking names the nodes that lack those of withSettings.
func lacking(w *sim.World, c *inventory.Cluster, n int) (names []string) {
	for _, ih := range c.Nodes() {
		flag := strings.Contains(fileOn(w, ih.Name, layout.APIServerManifest), fmt.Sprint("--max-requests-inflight=", n))
		if !flag && ih.Role == inventory.RoleControlPlane || !strings.Contains(fileOn(w, ih.Name, kubehost.KubeletConfig), fmt.Sprint("maxPods: ", n)) {
			names = append(names, ih.Name)
		}
	}
	return names
}

// applying runs apply. It returns the hosts whose turn began, and all that it said.
func applying(t *testing.T, w *sim.World, c *inventory.Cluster, dir string, o apply.Options, plan *session.Plan) (turns []string, said string, _ error) {
	ctx := w.Begin(t.Context(), nil)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	err := apply.Workflow(o).Run(ctx, s, plan, &phase.Runner{Events: func(e phase.Event) {
		if said += e.Message + "\n"; e.Phase == "upgrade" && (e.Kind == phase.Finished || e.Kind == phase.Failed) {
			turns = append(turns, e.Host)
		}
	}})
	return turns, said, err
}

func wantIdle(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	if plan, err := scenario.PlanOf(t.Context(), t, w, c, dir); err != nil || !plan.NoChanges() {
		t.Errorf("the plan changes %q, and %v", scenario.InState(plan, phase.ToChange, phase.NotKnown), err)
	}
	if changed, err := scenario.ApplyChanges(t.Context(), w, c, dir); err != nil || len(changed) > 0 {
		t.Errorf("apply changes %q, and %v", changed, err)
	}
}

func unapplied(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) string {
	ctx := w.Begin(t.Context(), nil)
	s := session.ConnectAsync(ctx, c, dir, w.Dial)
	defer s.Close()
	return status.Collect(ctx, s).Unapplied
}

func TestASavedPlanRollsOutSettings(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, changed := scenario.InstalledState(t, c, c), withSettings(c, 200)
	changed.Spec.Kubeadm.KubeProxyConfiguration = map[string]any{"mode": "nftables"}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if got := unapplied(t, w, changed, dir); got != "not applied yet: spec.kubeadm; run ha-install apply INVENTORY" {
			t.Errorf("status says %q", got)
		}
		plan, err := scenario.PlanOf(t.Context(), t, w, changed, dir)
		steps := scenario.InState(plan, phase.ToChange)
		if err != nil || !slices.Contains(steps, "cp-2: upgrade") || !slices.Contains(steps, "w-1: upgrade") {
			t.Fatalf("the plan changes %q, and %v", steps, err)
		}
		if _, _, err := applying(t, w, withSettings(c, 150), dir, apply.Options{}, &plan); !errors.As(err, new(*session.StalePlanError)) {
			t.Errorf("the plan with other settings: %v", err)
		}
		turns, _, err := applying(t, w, changed, dir, apply.Options{}, &plan)
		if lack := lacking(w, c, 200); err != nil || len(turns) != len(c.Nodes()) || lack != nil || len(w.Violations()) > 0 {
			t.Fatalf("turns of %q, error %v; %q lack the settings; violations %q", turns, err, lack, w.Violations())
		}
		if proxy := fmt.Sprint(w.API.Get("configmaps", "kube-system", "kube-proxy")); !strings.Contains(proxy, "mode: nftables") {
			t.Errorf("kube-proxy has %s", proxy)
		}
		wantIdle(t, w, changed, dir)
		if got := unapplied(t, w, changed, dir); got != "" {
			t.Errorf("afterwards, status says %q", got)
		}
		scenario.MustApply(t, w, scenario.WithoutCA(c), dir)
		text := fileOn(w, "cp-3", layout.APIServerManifest) + fileOn(w, "w-1", kubehost.KubeletConfig)
		if strings.Contains(text, "max-requests") || strings.Contains(text, "maxPods") {
			t.Errorf("dropped settings stay: %s", text)
		}
	})
}

// A worker's config.yaml has no record of its own, so an edit must not pass for a setting that the inventory has dropped.
func TestARolloutOverwritesNoEditUnasked(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	for _, edit := range []struct{ host, path, old, next string }{
		{"w-1", kubehost.KubeletConfig, "maxPods: 150", "maxPods: 99"},
		{"w-1", kubehost.KubeletConfig, "maxPods: 150", "failSwapOn: false\nmaxPods: 150"},
		{"cp-2", layout.APIServerManifest, "    - kube-apiserver\n", "    - kube-apiserver\n    - --event-ttl=2h\n"},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			scenario.MustApply(t, w, withSettings(c, 150), dir)
			edited := strings.Replace(fileOn(w, edit.host, edit.path), edit.old, edit.next, 1)
			w.Host(edit.host).Put(edit.path, 0o600, edited)
			wantIdle(t, w, withSettings(c, 150), dir)
			turns, _, err := applying(t, w, withSettings(c, 200), dir, apply.Options{}, nil)
			refusal, refused := errors.AsType[*failure.ConflictError](err)
			if !refused || !strings.Contains(refusal.Run, "apply --accept-config") || turns != nil || fileOn(w, edit.host, edit.path) != edited {
				t.Fatalf("%q: turns of %q, error %v", edit.next, turns, err)
			}
			_, _, err = applying(t, w, withSettings(c, 200), dir, apply.Options{Rollout: upgrade.Options{AcceptConfig: true}}, nil)
			if lack := lacking(w, c, 200); err != nil || lack != nil {
				t.Errorf("%q with consent: %v; %q lack the settings", edit.next, err, lack)
			}
		})
	}
}

func TestAWorkerThatMissedRolloutsCatchesUp(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		scenario.MustApply(t, w, withSettings(c, 150), dir)
		for _, n := range []int{180, 200} {
			o := upgrade.Options{Backup: scenario.BackupsIn(w), Without: []string{"w-1"}}
			if err := scenario.UpgradeWith(t.Context(), w, withSettings(c, n), dir, o); err != nil {
				t.Fatal(err)
			}
		}
		if turns, _, err := applying(t, w, withSettings(c, 200), dir, apply.Options{}, nil); err != nil || !slices.Equal(turns, []string{"w-1"}) {
			t.Errorf("turns of %q, error %v", turns, err)
		}
	})
}

func TestAnOnlyMastersSettingsWaitForUpgrade(t *testing.T) {
	t.Parallel()
	whole, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	c := only(whole, "lb-1", "lb-2", "cp-1", "w-1")
	start, changed := scenario.InstalledState(t, c, whole), withSettings(c, 200)
	const advice = "ha-install upgrade --accept-outage INVENTORY"
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, whole)
		if plan, err := scenario.PlanOf(t.Context(), t, w, changed, dir); err != nil || !plan.NoChanges() || !strings.HasSuffix(plan.Unapplied, advice) {
			t.Errorf("the plan says %q, and %v", plan.Unapplied, err)
		}
		var last string
		turns, _, err := applying(t, w, changed, dir, apply.Options{Postponed: func(text string) { last = text }}, nil)
		if err != nil || turns != nil || !strings.Contains(last, "kubeletConfiguration.maxPods") || !strings.HasSuffix(last, advice) {
			t.Errorf("turns of %q, error %v; apply says %q", turns, err, last)
		}
		if record := fileOn(w, "cp-1", applied.File); record == "" || strings.Contains(record, "maxPods") {
			t.Errorf("the applied inventory is %s", record)
		}
		if got := unapplied(t, w, changed, dir); !strings.HasSuffix(got, advice) {
			t.Errorf("status says %q", got)
		}

		ofWorker := *scenario.WithoutCA(c)
		ofWorker.Spec.Hosts = slices.Clone(c.Spec.Hosts)
		ofWorker.Spec.Hosts[3].KubeletArgs = []inventory.Arg{{Name: "v", Value: "2"}}
		if turns, _, err := applying(t, w, &ofWorker, dir, apply.Options{}, nil); err != nil || !slices.Equal(turns, []string{"w-1"}) {
			t.Errorf("a worker's own settings: turns of %q, error %v", turns, err)
		}

		grown := withSettings(whole, 200)
		if plan, err := scenario.PlanOf(t.Context(), t, w, grown, dir); err != nil || !slices.Contains(scenario.InState(plan, phase.ToChange), "settings") {
			t.Errorf("with more masters, the plan changes %q, and %v", scenario.InState(plan, phase.ToChange), err)
		}
		if scenario.MustApply(t, w, grown, dir); lacking(w, whole, 200) != nil {
			t.Errorf("%q lack the settings", lacking(w, whole, 200))
		}
	})
}

func TestStatusEndsWithANewVersion(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		newer := *c
		newer.Spec.Kubernetes.Version = "v1.37.99"
		got := unapplied(t, start.World(t, c), &newer, dir)
		if !strings.Contains(got, "spec.kubernetes.version") || !strings.HasSuffix(got, "upgrade INVENTORY") {
			t.Errorf("status says %q", got)
		}
	})
}

// ownDir keeps the local drafts of simultaneous runs apart.
func ownDir(w *sim.World, dir string) (string, error) {
	own := w.TempDir()
	for _, name := range []string{"bundle.tar", "policy.yaml"} {
		if err := os.Symlink(filepath.Join(dir, name), filepath.Join(own, name)); err != nil && !os.IsExist(err) {
			return "", err
		}
	}
	return own, nil
}

// wrongBackups wants that many backups on the masters, and every copy whole.
func wrongBackups(w *sim.World, c *inventory.Cluster, want int) (bad []string) {
	store, names := onmasters.KeptStore(c), map[string]bool{}
	for _, ih := range c.ControlPlanes() {
		files := w.Host(ih.Name).Files
		for file := range files {
			dir := path.Dir(file)
			if path.Dir(dir) != store {
				continue
			}
			names[path.Base(dir)] = true
			for _, part := range []string{backup.SnapshotFile, backup.ManifestFile, backup.KeysFile} {
				if _, there := files[path.Join(dir, part)]; !there {
					bad = append(bad, ih.Name+": "+dir+" lacks "+part)
				}
			}
		}
	}
	if len(names) != want {
		bad = append(bad, fmt.Sprintf("the masters have the backups %v, want %d", names, want))
	}
	return bad
}

func TestApplyOfSettingsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	writePolicy(t, dir, "first")
	start := scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		scenario.MustApply(t, w, c, dir)
		scenario.MustApply(t, w, withPolicy(withSettings(c, 150)), dir)
	})
	writePolicy(t, dir, "second")
	changed := withSettings(c, 200)
	changed.Spec.MasterFiles = withPolicy(c).Spec.MasterFiles
	changed.Spec.Kubeadm.KubeProxyConfiguration = map[string]any{"mode": "nftables"}
	scenario.Workflow{
		Name: "apply that brings settings", Cluster: c, Start: start, About: scenario.NotTheLock, LeavesBackups: true,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			own, err := ownDir(w, dir)
			if err == nil {
				_, err = scenario.ApplyAll(ctx, w, changed, own, cut, nil)
			}
			return err
		},
		Wrong: func(w *sim.World) string {
			bad := slices.Concat(scenario.NotUpgraded(w, changed), lacking(w, c, 200), withoutPolicy(w, c, "second"))
			return strings.Join(append(bad, wrongBackups(w, c, 2)...), "; ") // one for each rollout
		},
	}.Everywhere(t)
}

// The run is killed before it can put the former settings back.
func TestApplyRepairsAMasterThatAKilledRolloutLeftDown(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	var killed *sim.State
	reject := func(w *sim.World) {
		for _, ih := range c.ControlPlanes() {
			w.Host(ih.Name).Rejects = map[string]string{"kube-apiserver": "--max-requests-inflight=13"}
			w.Host(ih.Name).Says("kube-apiserver", "Error: invalid argument")
		}
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.SlowWorld(t, c)
		reject(w)
		w.Watch(func(m sim.Moment) {
			for _, ih := range c.ControlPlanes() {
				_, inTurn := w.Host(ih.Name).Files[layout.UpgradeMarkerFile]
				if killed == nil && !inTurn && strings.Contains(fileOn(w, ih.Name, layout.APIServerManifest), "inflight=13") {
					killed = m.Keep()
				}
			}
		})
		_, err := scenario.ApplyAll(t.Context(), w, withSettings(c, 13), dir, nil, nil)
		if !strings.Contains(fmt.Sprint(err), "put the former files back") {
			t.Fatalf("got %v", err)
		}
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := killed.SlowWorld(t, c)
		reject(w)
		time.Sleep(time.Minute) // the master's script ends by itself
		if plan, err := scenario.PlanOf(t.Context(), t, w, withSettings(c, 200), dir); err != nil || plan.NoChanges() {
			t.Errorf("the plan: %v", err)
		}
		if scenario.MustApply(t, w, withSettings(c, 200), dir); lacking(w, c, 200) != nil || len(w.Violations()) > 0 {
			t.Errorf("%q lack the settings; violations %q", lacking(w, c, 200), w.Violations())
		}
	})
}

// The power fails in the middle of a node's turn. The gatekeeper takes that for an interrupted upgrade.
func TestApplyFinishesATurnThatWasCutOff(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, changed := scenario.InstalledState(t, c, c), withSettings(c, 200)
	cutOff := map[string]*sim.State{"cp-2": nil, "w-1": nil}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.SlowWorld(t, c)
		w.Watch(func(m sim.Moment) {
			for name, kept := range cutOff {
				if _, inTurn := w.Host(name).Files[layout.UpgradeMarkerFile]; inTurn && kept == nil {
					cutOff[name] = m.Keep()
				}
			}
		})
		scenario.MustApply(t, w, changed, dir)
	})
	for name, state := range cutOff {
		fakeclock.Run(t, func(t *testing.T) {
			w := state.SlowWorld(t, c)
			w.Destroy(name)
			time.Sleep(time.Minute)
			w.PowerOn(name)
			w.WaitForHosts()
			if _, inTurn := w.Host(name).Files[layout.UpgradeMarkerFile]; !inTurn {
				t.Fatalf("%s has finished its turn", name)
			}
			scenario.MustApply(t, w, changed, dir)
			if bad := slices.Concat(lacking(w, c, 200), scenario.NotUpgraded(w, changed), w.Violations()); len(bad) > 0 {
				t.Errorf("after %s: %q", name, bad)
			}
			if !strings.Contains(fileOn(w, "cp-1", applied.File), "maxPods") {
				t.Errorf("after %s, the settings are not recorded", name)
			}
		})
	}
}

func asJSON(t *testing.T, v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}
