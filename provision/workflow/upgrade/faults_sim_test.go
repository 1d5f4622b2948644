package upgrade_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The first master stays upgraded and the third is untouched. The next run resumes once the
// cause is fixed.
func TestUpgradeWhereAnImageDoesNotStart(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		w.Host("cp-2").DoesNotStart = clusters.WantedVersion
		var touched []string
		o := upgrade.Options{Backup: scenario.BackupsIn(w), Before: func(_ context.Context, host string) error { touched = append(touched, host); return nil }}
		err := scenario.UpgradeWith(t.Context(), w, scenario.WithoutCA(c), dirs[0], o)
		if err == nil || !strings.Contains(err.Error(), "cp-2") || len(touched) == 0 || touched[len(touched)-1] != "cp-2" {
			t.Fatalf("touched %q, error %v", touched, err)
		}
		for _, ih := range c.Nodes() {
			want := clusters.OlderVersion
			if slices.Contains(touched, ih.Name) {
				want = clusters.WantedVersion
			}
			if _, kubelet := w.Host(ih.Name).Runs(); kubelet != want {
				t.Errorf("%s has kubelet %s, want %s", ih.Name, kubelet, want)
			}
		}
		if out := w.Drained(); len(out) == 0 {
			t.Errorf("a balancer sends clients to cp-2, whose API server does not start")
		}
		before, broken := len(touched), len(w.Violations())
		if err := scenario.UpgradeWith(t.Context(), w, scenario.WithoutCA(c), dirs[0], o); err == nil || len(touched) == before || touched[before] != "cp-2" || len(touched) > before+1 {
			t.Errorf("the cause is still there: touched %q, error %v", touched[before:], err)
		}
		w.Host("cp-2").DoesNotStart = ""
		if broken > 0 {
			t.Errorf("%q", w.Violations())
		}
		scenario.MustUpgrade(t, w, c, dirs[0])
	})
}

// A master lost power after its binaries were replaced, but before its manifests were.
func TestUpgradeResumesWhenOnlyAKubeletIsNew(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		n := w.API.Get("nodes", "", "cp-3")
		n["status"].(map[string]any)["nodeInfo"].(map[string]any)["kubeletVersion"] = clusters.WantedVersion
		w.API.Set("nodes", "", "cp-3", n)
		scenario.MustUpgrade(t, w, c, dirs[0])
	})
}

// The script and its children are killed at each command, so nothing restarts the kubelet. The
// next run must detect and fix that.
func TestUpgradeWhoseScriptIsKilled(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := upgrading("upgrade", c, scenario.InstalledState(t, scenario.AtOlderVersion(c), c), dirs)
	f.About = scenario.NotTheLock
	trace, want, _ := f.Undisturbed(t)
	tried := 0
	for _, cut := range scenario.FaultsOf(trace)[sim.KillsStep] {
		if cut.Host == "cp-2" && strings.Contains(cut.Name, upgrade.StepUpgrade) || cut.Host == "w-1" && strings.Contains(cut.Name, upgrade.StepWorker) {
			f.CutAt(t, cut, want)
			tried++
		}
	}
	if tried < 20 {
		t.Errorf("%d acts were tried", tried)
	}
}

// An empty manifest does not stop an upgrade. apply rejects it.
func TestUpgradeAfterADiskWasFull(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		for _, of := range []string{"kube-apiserver", "kube-scheduler"} {
			w.Host("cp-3").Put(kubehost.ManifestDir+"/"+of+".yaml", 0o600, "")
		}
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(scenario.AtOlderVersion(c)), dirs[0], nil, nil); err == nil || !strings.Contains(err.Error(), "cp-3: "+layout.APIServerManifest) {
			t.Errorf("apply: %v", err)
		}
		scenario.MustUpgrade(t, w, c, dirs[0])
	})
}

// apply would otherwise build on two versions.
func TestApplyRefusesAnInterruptedUpgrade(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	for _, name := range []string{"cp-2", "w-1"} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Host(name).Put(layout.UpgradeMarkerFile, 0o600, "")
			before := w.Snapshot(nil)
			_, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil)
			var conflict *failure.ConflictError
			if !errors.As(err, &conflict) || !strings.Contains(conflict.What, name) || !strings.Contains(conflict.Run, "ha-install upgrade") {
				t.Errorf("%v", err)
			}
			if after := w.Snapshot(nil); after != before {
				t.Errorf("something was changed before it was refused:\n%s", cmp.Diff(strings.Split(before, "\n"), strings.Split(after, "\n")))
			}
		})
	}
}

// The other masters break while the first one is upgraded.
func TestUpgradeStopsBeforeTheNextMaster(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	for _, row := range []struct {
		name  string
		spoil func(w *sim.World, host string)
		want  string
	}{
		{"a component has died", func(w *sim.World, host string) {
			w.Host(host).Rejects = map[string]string{"kube-scheduler": ""}
		}, "kube-scheduler (not running)"},
		{"images are gone", func(w *sim.World, host string) { clear(w.Host(host).Images) }, "but they are gone"},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Slow = true
			first := ""
			o := upgrade.Options{Backup: scenario.BackupsIn(w), After: func(_ context.Context, host string) error {
				first = host
				for _, ih := range c.ControlPlanes() {
					if ih.Name != host {
						row.spoil(w, ih.Name)
					}
				}
				return nil
			}}
			err := scenario.UpgradeWith(t.Context(), w, scenario.WithoutCA(c), dirs[0], o)
			if err == nil || !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: error %v", row.name, err)
			}
			for _, ih := range c.ControlPlanes() {
				want := clusters.OlderVersion
				if ih.Name == first {
					want = clusters.WantedVersion
				}
				if _, kubelet := w.Host(ih.Name).Runs(); kubelet != want {
					t.Errorf("%s: %s has kubelet %s, want %s", row.name, ih.Name, kubelet, want)
				}
			}
		})
	}
}

// The gate between two masters must detect each fault.
func TestMasterGate(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	have, older := scenario.InstalledState(t, c, c), scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	const node, scheduler = "cp-2", "kube-scheduler"
	rows := []struct {
		name  string
		start *sim.State
		spoil func(w *sim.World)
		want  []string // the checks that fail
	}{
		{"all is fine", have, func(*sim.World) {}, nil},
		{"the old version runs", older, func(*sim.World) {}, []string{node + " to run " + clusters.WantedVersion, "the kubelet of " + node + " to report " + clusters.WantedVersion}},
		{"the scheduler has no leader", have, func(w *sim.World) {
			w.API.Set("leases", "kube-system", scheduler, map[string]any{"spec": map[string]any{"holderIdentity": "cp-1_x", "renewTime": "2020-01-01T00:00:00.000000Z"}})
		}, []string{"controller-manager and scheduler to have leaders"}},
		{"a component is down", have, func(w *sim.World) { w.Host(node).Rejects = map[string]string{scheduler: ""} },
			[]string{"the control plane of " + node, node + " to run " + clusters.WantedVersion}},
		{"a component runs without a mirror pod", have, func(w *sim.World) { w.API.Remove("pods", "kube-system", scheduler+"-"+node) }, nil},
		{"its Node is not ready", have, func(w *sim.World) {
			n := w.API.Get("nodes", "", node)
			n["status"].(map[string]any)["conditions"] = []any{map[string]any{"type": "Ready", "status": "False", "message": "sick"}}
			w.API.Set("nodes", "", node, n)
		}, []string{"node " + node + " to be ready"}},
	}
	for _, row := range rows {
		fakeclock.Run(t, func(t *testing.T) {
			w := row.start.World(t, c)
			w.Slow = true
			row.spoil(w)
			sess := session.Connect(w.Begin(t.Context(), nil), scenario.WithoutCA(c), dirs[0], w.Dial)
			defer sess.Close()
			u, err := upgrade.NewUpgrade(t.Context(), sess, upgrade.Options{})
			if err != nil {
				t.Fatal(err)
			}
			ih, _ := c.HostByName(node)
			var failed []string
			for _, check := range upgrade.MasterGate(u, ih) {
				if check.Run(t.Context()) != nil {
					failed = append(failed, check.Name)
				}
			}
			if d := cmp.Diff(row.want, failed); d != "" {
				t.Errorf("%s: (-want +got):\n%s", row.name, d)
			}
		})
	}
}
