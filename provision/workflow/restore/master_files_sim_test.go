package restore_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestNewHostsGetTheMastersFilesFromTheBackup(t *testing.T) {
	t.Parallel()
	const content = "kind: Policy\n"
	old, c, dir := clusters.Prod(), scenario.NewHostsCluster(t), scenario.BaseDirs(t)[0]
	file := inventory.MasterFile{Source: "policy.yaml"}
	old.Spec.MasterFiles, c.Spec.MasterFiles = []inventory.MasterFile{file}, []inventory.MasterFile{file}
	if err := os.WriteFile(filepath.Join(dir, file.Source), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	lost := scenario.LoseAll(t, old, dir)
	if err := os.Remove(filepath.Join(dir, file.Source)); err != nil {
		t.Fatal(err)
	}
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if _, err := scenario.RestoreAll(t.Context(), w, c, dir, lost.Options, nil, nil); err != nil {
			t.Fatal(err)
		}
		for _, ih := range c.ControlPlanes() {
			if got := string(w.Host(ih.Name).Files[file.Path()].Content); got != content {
				t.Errorf("%s has %q", ih.Name, got)
			}
		}
	})
}
