package apply_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// withAddons returns the cluster with addons, each given as "NAME CONFIGMAP...". All have the Namespace shop.
func withAddons(t *testing.T, addons ...string) *inventory.Cluster {
	c := scenario.WithoutCA(clusters.Prod())
	for _, addon := range addons {
		words := strings.Fields(addon)
		text := "apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}\n"
		for _, name := range words[1:] {
			text += fmt.Sprintf("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: %s}\n", name)
		}
		file := filepath.Join(t.TempDir(), "addon.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Spec.Addons = append(c.Spec.Addons, inventory.Addon{Name: words[0], Manifest: file, Namespace: "shop"})
	}
	return c
}

// applyDropping runs `ha-install apply --drop-addon`.
func applyDropping(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, cut *sim.Cut, addon string) (phase.Tally, error) {
	ctx = w.Begin(ctx, cut)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	var run phase.Runner
	err := apply.Workflow(apply.Options{Consent: addons.Consent{Drop: []string{addon}}}).Run(ctx, s, nil, &run)
	return run.Tally(), err
}

func inShop(w *sim.World) string {
	all := slices.Concat(w.API.Names("configmaps"), w.API.Names("namespaces"))
	return strings.Join(slices.DeleteFunc(all, func(name string) bool { return !strings.Contains(name, "shop") }), " ")
}

func TestAddonsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	dirs, before := scenario.BaseDirs(t), withAddons(t, "changed kept dropped", "removed gone moved")
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, before)
		scenario.MustApply(t, w, before, dirs[0])
		start = w.Keep()
	})
	f := scenario.Applying("apply with changed addons", withAddons(t, "changed kept added", "new moved"), start, dirs)
	f.Run = func(ctx context.Context, w *sim.World, again bool, cut *sim.Cut) error {
		with, dir := scenario.RunInputs(w, f.Cluster, dirs, again)
		_, err := applyDropping(ctx, w, with, dir, cut, "removed")
		return err
	}
	f.About = func(c sim.Call) bool {
		return strings.Contains(c.Name, "shop") || strings.Contains(c.Name, "ha-install-addon")
	}
	f.Wrong = func(w *sim.World) string {
		if got := inShop(w); got != "shop/added shop/kept shop/moved /shop" {
			return "the cluster has " + got
		}
		return ""
	}
	f.Everywhere(t)
}

func TestAddonsAreAppliedOnlyWhenDue(t *testing.T) {
	t.Parallel()
	dir, c, none := scenario.BaseDirs(t)[0], withAddons(t, "web settings"), withAddons(t)
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		apply := func(what string, c *inventory.Cluster, changed int, want string) {
			if tally, err := applyDropping(t.Context(), w, c, dir, nil, "web"); err != nil || tally.Changed != changed || inShop(w) != want {
				t.Errorf("%s: %d steps, the cluster has %q, %v", what, tally.Changed, inShop(w), err)
			}
		}
		apply("new", c, 1, "shop/settings /shop")
		apply("again", c, 0, "shop/settings /shop")
		w.API.Remove("configmaps", "shop", "settings")
		apply("an object is missing", c, 1, "shop/settings /shop")
		apply("removed, but for its namespace", none, 1, "/shop")
		apply("removed again", none, 0, "/shop")
		w.API.Set("configmaps", "shop", "settings", map[string]any{"metadata": map[string]any{}})
		apply("takes an object over", c, 1, "shop/settings /shop")
		apply("leaves it behind", none, 1, "shop/settings /shop")
	})
}
