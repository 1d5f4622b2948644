package apply_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestNamedPackagesReachOnlyTheirHosts(t *testing.T) {
	t.Parallel()
	start, dir := scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), scenario.BaseDirs(t)[0]
	c := clusters.Prod()
	c.Spec.Hosts[slices.Index(inventory.HostNames(c.Spec.Hosts), "w-1")].Packages = []string{"open-iscsi"}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		changed, err := scenario.ApplyChanges(t.Context(), w, c, dir)
		if err == nil || !strings.Contains(err.Error(), "the bundle has no package open-iscsi") || len(changed) > 0 {
			t.Fatalf("a bundle without it has changed %q: %v", changed, err)
		}
		scenario.WriteBundleFor(t, filepath.Join(dir, "bundle.tar"), clusters.WantedVersion, map[string]string{"": "1"}, bundle.Item{
			Path: "packages/open-iscsi.deb", Kind: bundle.KindPackage, Mode: 0o644, NeededBy: []string{"open-iscsi"}, Package: &bundle.Package{Name: "open-iscsi", Version: "1"},
		})
		scenario.ComparePlan(t.Context(), t, "a new package", w, c, dir)
		for _, ih := range c.Spec.Hosts {
			if has := w.Host(ih.Name).Packages["open-iscsi"] != ""; has != (ih.Name == "w-1") {
				t.Errorf("%s has the package: %t", ih.Name, has)
			}
		}
		if !scenario.ComparePlan(t.Context(), t, "again", w, c, dir).NoChanges() {
			t.Error("a second apply has work")
		}
	})
}
