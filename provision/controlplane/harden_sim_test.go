package controlplane_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/scenario"
	"github.com/ha-install/ha-install/test/sim"
)

// Earlier releases left joined masters with a manifest that lists all members.
func TestManifestThatListsPeersIsHardened(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	const alone = "--initial-cluster=cp-2=https://198.51.100.22:2380"
	start := scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		scenario.MustApply(t, w, c, dirs[0])
		h := w.Host("cp-2")
		manifest := string(h.Files[layout.EtcdManifest].Content)
		if !strings.Contains(manifest, alone+"\n") {
			t.Fatalf("cp-2 joined with another manifest:\n%s", manifest)
		}
		h.Put(layout.EtcdManifest, 0o600, strings.Replace(manifest, alone, alone+",cp-1=https://198.51.100.21:2380", 1))
	})
	for name, run := range map[string]func(*testing.T, *sim.World) error{
		"apply": func(t *testing.T, w *sim.World) error {
			_, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil)
			return err
		},
		"upgrade to the version that runs": func(t *testing.T, w *sim.World) error {
			_, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				if err := run(t, w); err != nil {
					t.Fatal(err)
				}
				if manifest := string(w.Host("cp-2").Files[layout.EtcdManifest].Content); !strings.Contains(manifest, alone+"\n") {
					t.Errorf("it still lists peers:\n%s", manifest)
				}
				if wrong := append(w.Violations(), scenario.Unfinished(w, c)); strings.Join(wrong, "") != "" {
					t.Errorf("%q", wrong)
				}
			})
		})
	}
}
