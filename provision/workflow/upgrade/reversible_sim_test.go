package upgrade_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// inventoryOf returns the inventory that a step needs.
func inventoryOf(step upgrade.Step) *inventory.Cluster {
	if step == upgrade.Back {
		return scenario.WithoutCA(scenario.AtOlderVersion(clusters.Prod()))
	}
	return scenario.WithoutCA(clusters.Prod())
}

func takeStep(ctx context.Context, w *sim.World, step upgrade.Step, dir string, cut *sim.Cut) (changed int, err error) {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, inventoryOf(step), dir, w.Dial)
	defer s.Close()
	var run phase.Runner
	err = upgrade.Workflow(upgrade.Options{Step: step, Backup: scenario.BackupsIn(w)}).Run(ctx, s, nil, &run)
	return run.Tally().Changed, err
}

// notAfter says how the world differs from the end of a step.
func notAfter(w *sim.World, step upgrade.Step) string {
	c := inventoryOf(step)
	wrong := []string{scenario.Unfinished(w, c)}
	if step == upgrade.Finalize {
		wrong = scenario.NotUpgraded(w, c)
	}
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		api, kubelet := h.Runs()
		emulates := strings.Contains(string(h.Files[layout.APIServerManifest].Content), "--emulated-version=")
		if api != c.Spec.Kubernetes.Version || emulates != (step == upgrade.Reversible) || (kubelet == clusters.OlderVersion) == (step == upgrade.Finalize) {
			wrong = append(wrong, fmt.Sprintf("%s runs %s and kubelet %s; emulating: %t", ih.Name, api, kubelet, emulates))
		}
	}
	return strings.TrimLeft(strings.Join(wrong, "; "), "; ")
}

func notUpgradedYet(t *testing.T) *sim.State {
	return scenario.InstalledState(t, scenario.AtOlderVersion(clusters.Prod()), clusters.Prod())
}

func emulating(t *testing.T, dir string) (state *sim.State) {
	start := notUpgradedYet(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, clusters.Prod())
		if _, err := takeStep(t.Context(), w, upgrade.Reversible, dir, nil); err != nil {
			t.Fatal(err)
		}
		w.Begin(t.Context(), nil)
		state = w.Keep()
	})
	return state
}

func TestReversibleUpgradeStoppedAnywhere(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	between := emulating(t, dir)
	for step, start := range map[upgrade.Step]*sim.State{upgrade.Reversible: notUpgradedYet(t), upgrade.Back: between, upgrade.Finalize: between} {
		t.Run(string(step), func(t *testing.T) {
			t.Parallel()
			scenario.Workflow{
				Name: "upgrade " + string(step), Cluster: clusters.Prod(), Start: start, About: scenario.NotTheLock,
				Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
					_, err := takeStep(ctx, w, step, dir, cut)
					return err
				},
				Wrong: func(w *sim.World) string { return notAfter(w, step) },
			}.Everywhere(t)
		})
	}
}

func TestTheWayBackFromAnAPIServerThatDoesNotStart(t *testing.T) {
	t.Parallel()
	start, dir := notUpgradedYet(t), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, clusters.Prod())
		manifests := func() (all []string) {
			for _, ih := range clusters.Prod().ControlPlanes() {
				for _, component := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
					all = append(all, string(w.Host(ih.Name).Files["/etc/kubernetes/manifests/"+component+".yaml"].Content))
				}
			}
			return all
		}
		before := manifests()
		w.Host("cp-3").DoesNotStart = clusters.WantedVersion
		if _, err := takeStep(t.Context(), w, upgrade.Reversible, dir, nil); err == nil || !strings.Contains(err.Error(), "cp-3") {
			t.Fatalf("the upgrade ended with %v", err)
		}
		if _, err := takeStep(t.Context(), w, upgrade.Back, dir, nil); err != nil {
			t.Fatal(err)
		}
		if bad := notAfter(w, upgrade.Back) + cmp.Diff(before, manifests()) + strings.Join(w.Violations(), "; "); bad != "" {
			t.Error(bad)
		}
		if changed, err := takeStep(t.Context(), w, upgrade.Back, dir, nil); changed > 0 || err != nil {
			t.Errorf("going back again changed %d, %v", changed, err)
		}
	})
}

func TestAnEmulatingClusterIsTheOldOneToOtherVerbs(t *testing.T) {
	t.Parallel()
	dir, old := scenario.BaseDirs(t)[0], inventoryOf(upgrade.Back)
	start := emulating(t, dir)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, clusters.Prod())
		if changed, err := scenario.ApplyChanges(t.Context(), w, old, dir); err != nil || len(changed) > 0 {
			t.Errorf("apply changed %q, %v", changed, err)
		}
		if _, err := scenario.ApplyChanges(t.Context(), w, inventoryOf(upgrade.Whole), dir); err == nil {
			t.Error("apply accepts the new version")
		}
		if said := scenario.Warnings(t.Context(), w, old); !strings.Contains(said, "masters emulate "+clusters.OlderVersion) {
			t.Errorf("status warns: %s", said)
		}
		if b, err := scenario.BackUp(t.Context(), w, old, scenario.BackupsIn(w), nil, nil); err != nil || b.Manifest.KubernetesVersion != clusters.OlderVersion {
			t.Errorf("a backup of %s, %v", b.Manifest.KubernetesVersion, err)
		}
		w.Wipe(old, "cp-2")
		if _, err := scenario.ReplaceHost(t.Context(), w, old, dir, "cp-2", "", nil); err != nil {
			t.Fatal(err)
		}
		if _, err := takeStep(t.Context(), w, upgrade.Finalize, dir, nil); err != nil || notAfter(w, upgrade.Finalize) != "" {
			t.Errorf("finalize: %v; %s", err, notAfter(w, upgrade.Finalize))
		}
		if _, err := takeStep(t.Context(), w, upgrade.Back, dir, nil); err == nil || !strings.Contains(err.Error(), "no way back") {
			t.Errorf("back after finalize: %v", err)
		}
	})
}
