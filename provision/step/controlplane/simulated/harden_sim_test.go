package simulated

import (
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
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

func TestTheFirstEtcdRestartsOnlyIfKubeadmStartedIt(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	alone := *c // its init is that of an earlier release, too
	alone.Spec.Hosts = slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(h inventory.Host) bool { return h.Name == "cp-2" || h.Name == "cp-3" })
	for _, begun := range []bool{false, true} {
		fakeclock.Run(t, func(t *testing.T) {
			w := scenario.NewWorld(t, c)
			w.Slow = true
			if begun {
				cut := sim.Cut{Host: "cp-1", Name: "act 5 of kubeadm-init-1", Nth: 1, When: sim.After, Fault: sim.Reboots}
				if _, err := scenario.ApplyAll(t.Context(), w, &alone, dirs[0], &cut, nil); err == nil || !w.CutReached() {
					t.Fatalf("it was not interrupted: %v", err)
				}
				w.WaitForHosts()
			}
			scenario.MustApply(t, w, c, dirs[0])
			if restarted := slices.ContainsFunc(w.Trace(), func(c sim.Call) bool { return c.Name == "step manifest-etcd-1" }); restarted != begun {
				t.Errorf("begun by kubeadm: %t; restarted: %t", begun, restarted)
			}
			if wrong := append(w.Violations(), scenario.Unfinished(w, c)); strings.Join(wrong, "") != "" {
				t.Errorf("%q", wrong)
			}
		})
	}
}
