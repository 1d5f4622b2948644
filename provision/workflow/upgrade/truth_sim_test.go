package upgrade_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// rejectNewSettings makes a component of every master crash on a flag.
func rejectNewSettings(w *sim.World, c *inventory.Cluster, component, flag string) {
	for _, ih := range c.ControlPlanes() {
		w.Host(ih.Name).Rejects = map[string]string{component: flag}
		w.Host(ih.Name).Says(component, "Error: unknown flag: "+flag)
	}
}

// timedUpgrade runs an upgrade. It returns the hosts whose turn began, and how long the last turn took.
func timedUpgrade(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) (sinceTurn time.Duration, touched []string, err error) {
	var began time.Time
	err = scenario.UpgradeWith(t.Context(), w, scenario.WithoutCA(c), dir, upgrade.Options{Backup: scenario.BackupsIn(w), Before: func(_ context.Context, host string) error {
		began, touched = time.Now(), append(touched, host)
		return nil
	}})
	return time.Since(began), touched, err
}

func TestAMasterThatRejectsNewSettingsGetsItsOldOnesBack(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, changed := scenario.InstalledState(t, c, c), withSettings(c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		rejectNewSettings(w, c, "kube-apiserver", "--max-requests-inflight")
		for range 2 { // the master must not look upgraded afterwards
			took, touched, err := timedUpgrade(t, w, changed, dirs[0])
			if text := fmt.Sprint(err); len(touched) != 1 || took > time.Minute || !strings.Contains(text, "unknown flag: --max-requests-inflight") || !strings.Contains(text, "put the former files back") {
				t.Fatalf("after %s on %q: %v", took, touched, err)
			}
			h := w.Host(touched[0])
			for _, path := range []string{layout.APIServerManifest, kubehost.KubeletConfig, layout.SettingsFile} {
				if text := string(h.Files[path].Content); strings.Contains(text, "max-requests-inflight") || strings.Contains(text, "maxPods: 200") {
					t.Errorf("%s has the new settings", path)
				}
			}
			if out, bad := w.Drained(), w.Violations(); len(out)+len(bad) > 0 {
				t.Errorf("drained: %v, violations: %q", out, bad)
			}
		}
		rejectNewSettings(w, c, "kube-apiserver", "--other")
		scenario.MustUpgrade(t, w, changed, dirs[0])
		if lack := withoutSettings(w, c); lack != nil {
			t.Errorf("%q", lack)
		}
	})
}

func TestANewVersionThatCrashesIsNamedAtOnceAndStays(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	for _, component := range []string{"kube-apiserver", "kube-scheduler"} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Slow = true
			rejectNewSettings(w, c, component, clusters.WantedVersion)
			took, touched, err := timedUpgrade(t, w, c, dirs[0])
			if len(touched) != 1 || took > 30*time.Second || !strings.Contains(fmt.Sprint(err), touched[0]+": upgrade: "+component+" keeps crashing") {
				t.Fatalf("after %s on %q: %v", took, touched, err)
			}
			if !strings.Contains(string(w.Host(touched[0]).Files[layout.APIServerManifest].Content), clusters.WantedVersion) {
				t.Error("the master went back to an older version")
			}
		})
	}
}

func TestAProcessThatKeepsItsOldFlagsFailsTheUpgrade(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		ih, _ := c.HostByName("cp-2")
		w.Host("cp-2").Stuck = map[string]corev1.Container{"kube-apiserver": {
			Image: "registry.k8s.io/kube-apiserver:" + clusters.WantedVersion, Command: []string{"kube-apiserver", layout.APIArgument(ih)},
		}}
		for range 2 { // the second run finds all files as it wants them
			took, touched, err := timedUpgrade(t, w, withSettings(c), dirs[0])
			if text := fmt.Sprint(err); took > time.Minute || touched[len(touched)-1] != "cp-2" || !strings.Contains(text, "other values than its manifest") || !strings.Contains(text, "--max-requests-inflight") {
				t.Fatalf("after %s on %q: %v", took, touched, err)
			}
		}
	})
}

// planned returns the changes that `ha-install plan` shows.
func planned(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) (said string) {
	t.Helper()
	plan, err := scenario.PlanOf(t.Context(), t, w, scenario.WithoutCA(c), dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range plan.Steps {
		for _, change := range step.Changes {
			said += step.ID() + ": " + change.Name + " " + change.Text + "\n" + change.Diff
		}
	}
	return said
}

func TestDriftIsShownAndRolledOut(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	with := func(own inventory.Kubeadm) *inventory.Cluster {
		changed := *c
		changed.Spec.Kubeadm = own
		return &changed
	}
	api := func(field string, item any) inventory.Kubeadm {
		return inventory.Kubeadm{ClusterConfiguration: map[string]any{"apiServer": map[string]any{field: []any{item}}}}
	}
	start := scenario.InstalledState(t, c, c)
	for _, row := range []struct {
		name     string
		had      inventory.Kubeadm
		then     func(t *testing.T, w *sim.World)
		want     string
		restarts int
	}{
		{"a flag of the user's", api("extraArgs", map[string]any{"name": "event-ttl", "value": "2h"}), nil, "-  - name: event-ttl", 3},
		{"a flag that replaced ours", api("extraArgs", map[string]any{"name": "audit-log-maxage", "value": "90"}), nil, `-    value: "90"`, 3},
		{"a name of the certificate", api("certSANs", "api.example.com"), nil, "no longer for api.example.com", 3},
		{"a field of the kubelet", inventory.Kubeadm{KubeletConfiguration: map[string]any{"maxPods": 200}}, nil, "maxPods: 200, will be unset", len(c.Nodes())},
		{"an audit policy that apply replaces", inventory.Kubeadm{}, func(t *testing.T, w *sim.World) {
			w.Host("cp-2").Put(templates.AuditPolicyPath, 0o600, "an earlier policy")
			if _, err := scenario.RenewAll(t.Context(), w, scenario.WithoutCA(c), renew.Options{All: true}, nil); err != nil { // its API server reads the file
				t.Fatal(err)
			}
		}, "cp-2: upgrade: kube-apiserver", 1},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			scenario.MustUpgrade(t, w, with(row.had), dirs[0])
			if said := planned(t, w, with(row.had), dirs[0]); said != "" {
				t.Errorf("%s: without drift, plan says:\n%s", row.name, said)
			}
			if row.then != nil {
				row.then(t, w)
			}
			if said := planned(t, w, c, dirs[0]); !strings.Contains(said, row.want) {
				t.Errorf("%s: plan does not say %q:\n%s", row.name, row.want, said)
			}
			changed, err := scenario.ApplyChanges(t.Context(), w, scenario.WithoutCA(c), dirs[0])
			if turns := strings.Count(fmt.Sprint(changed), ": upgrade"); err != nil || turns != row.restarts {
				t.Errorf("%s: apply changed %q, error %v", row.name, changed, err)
			}
			if _, touched, err := timedUpgrade(t, w, c, dirs[0]); err != nil || len(touched) > 0 || planned(t, w, c, dirs[0]) != "" {
				t.Errorf("%s: drift is left; upgraded %q, error %v", row.name, touched, err)
			}
		})
	}
}

// The remaining masters' certificates keep the names of one that has left.
func TestARemovedMasterIsNoDrift(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	four := scenario.FourMasters(c)
	start := scenario.InstalledState(t, four, four)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, four)
		if _, err := scenario.RemoveHost(t.Context(), w, scenario.WithoutCA(four), members.RemoveOptions{Host: "cp-4"}, nil); err != nil {
			t.Fatal(err)
		}
		if _, touched, err := timedUpgrade(t, w, inventory.WithoutHost(four, "cp-4"), dirs[0]); err != nil || len(touched) > 0 {
			t.Errorf("upgraded %q, error %v", touched, err)
		}
	})
}
