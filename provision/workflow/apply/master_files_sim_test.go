package apply_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const policyPath = inventory.MasterFilesDir + "/policy.yaml"

func policyOf(mark string) string { return "kind: Policy # the-" + mark + "-policy\n" }

func writePolicy(t *testing.T, dir, mark string) {
	if err := os.WriteFile(filepath.Join(dir, "policy.yaml"), []byte(policyOf(mark)), 0o600); err != nil {
		t.Fatal(err)
	}
}

func withPolicy(c *inventory.Cluster) *inventory.Cluster {
	changed := *c
	changed.Spec.MasterFiles = []inventory.MasterFile{{Source: "policy.yaml"}}
	changed.Spec.Kubeadm.ClusterConfiguration = apiServerFlag("audit-policy-file", policyPath)
	return &changed
}

func withoutPolicy(w *sim.World, c *inventory.Cluster, mark string) []string {
	return slices.DeleteFunc(inventory.HostNames(c.ControlPlanes()), func(name string) bool { return fileOn(w, name, policyPath) == policyOf(mark) })
}

func TestAMasterFileRollsOutAndStaysSecret(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, changed := scenario.InstalledState(t, c, c), withPolicy(scenario.WithoutCA(c))
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for _, mark := range []string{"first", "second"} {
			writePolicy(t, dir, "earlier")
			stale, err := scenario.PlanOf(t.Context(), t, w, changed, dir)
			if err != nil {
				t.Fatal(err)
			}
			writePolicy(t, dir, mark)
			if _, _, err := applying(t, w, changed, dir, apply.Options{}, &stale); !errors.As(err, new(*session.StalePlanError)) {
				t.Errorf("the plan of another content: %v", err)
			}
			plan, err := scenario.PlanOf(t.Context(), t, w, changed, dir)
			if err != nil || !strings.Contains(asJSON(t, plan), policyPath) {
				t.Fatalf("%v: %s", err, asJSON(t, plan))
			}
			turns, said, err := applying(t, w, changed, dir, apply.Options{}, &plan)
			if lack := withoutPolicy(w, c, mark); err != nil || len(turns) != 3 || len(lack) > 0 {
				t.Fatalf("turns of %q, error %v; %q lack the file", turns, err, lack)
			}
			if all := asJSON(t, plan) + said + fileOn(w, "cp-1", applied.File); strings.Contains(all, "-"+mark+"-policy") {
				t.Errorf("the content shows in %s", all)
			}
			wantIdle(t, w, changed, dir)
		}
		if documents := fileOn(w, "cp-1", layout.SettingsFile); strings.Count(documents, "mountPath: "+inventory.MasterFilesDir) != 1 {
			t.Errorf("want one volume with the file in %s", documents)
		}

		delete(w.Host("cp-2").Files, policyPath)
		if turns, _, err := applying(t, w, changed, dir, apply.Options{}, nil); err != nil || turns != nil || len(withoutPolicy(w, c, "second")) > 0 {
			t.Errorf("a lost file: turns of %q, error %v", turns, err)
		}
		w.Host("cp-2").Put(policyPath, 0o600, "an edit")
		writePolicy(t, dir, "third")
		if turns, _, err := applying(t, w, changed, dir, apply.Options{}, nil); !errors.As(err, new(*failure.ConflictError)) || turns != nil {
			t.Errorf("an edited file: turns of %q, error %v", turns, err)
		}
		w.Host("cp-2").Put(policyPath, 0o600, policyOf("second"))
		if scenario.MustApply(t, w, scenario.WithoutCA(c), dir); fileOn(w, "cp-2", policyPath) != "" {
			t.Error("a dropped file stays")
		}
	})
}

func TestABadMasterFileStopsAtTheFirstMaster(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, changed := scenario.InstalledState(t, c, c), withPolicy(scenario.WithoutCA(c))
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		writePolicy(t, dir, "good")
		scenario.MustApply(t, w, changed, dir)
		w.Slow = true
		for _, ih := range c.ControlPlanes() {
			w.Host(ih.Name).Rejects = map[string]string{"kube-apiserver": "the-bad-policy"}
			w.Host(ih.Name).Says("kube-apiserver", "Error: loading audit policy file")
		}
		writePolicy(t, dir, "bad")
		for range 2 { // the master must not seem to have the file afterwards
			turns, _, err := applying(t, w, changed, dir, apply.Options{}, nil)
			if lack := withoutPolicy(w, c, "good"); len(turns) != 1 || !strings.Contains(fmt.Sprint(err), "put the former files back") || len(lack) > 0 {
				t.Fatalf("turns of %q, error %v; %q lack the former file", turns, err, lack)
			}
		}
		writePolicy(t, dir, "good")
		if turns, _, err := applying(t, w, changed, dir, apply.Options{}, nil); err != nil || turns != nil || len(w.Drained())+len(w.Violations()) > 0 {
			t.Errorf("turns of %q, error %v; drained %v, violations %q", turns, err, w.Drained(), w.Violations())
		}
	})
}

func TestAFlagWithoutItsFileIsRefused(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, changed := scenario.InstalledState(t, c, c), *scenario.WithoutCA(c)
	const file = "/etc/kubernetes/pki/tokens.csv"
	changed.Spec.Kubeadm.ClusterConfiguration = apiServerFlag("token-auth-file", file)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Host("cp-1").Put(file, 0o600, "by hand")
		tally, err := scenario.ApplyAll(t.Context(), w, &changed, dir, nil, nil)
		if tally.Changed > 0 || !strings.Contains(fmt.Sprint(err), "--token-auth-file of apiServer needs "+file+", which is missing on cp-2, cp-3") {
			t.Errorf("%d changes, error %v", tally.Changed, err)
		}
		w.Host("cp-2").Put(file, 0o600, "by hand")
		w.Host("cp-3").Put(file, 0o600, "by hand")
		scenario.MustApply(t, w, &changed, dir)
	})
}

// The repair runs on a machine that lacks the file, with settings that nobody has applied yet.
func TestAReplacedMasterGetsTheFilesAndNothingRollsOut(t *testing.T) {
	t.Parallel()
	c, dirs := withPolicy(clusters.Prod()), scenario.BaseDirs(t)
	writePolicy(t, dirs[0], "first")
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, dirs[0])
		w.Destroy("cp-1")
		w.Wipe(c, "cp-1")
		changed := scenario.WithoutCA(c)
		changed.Spec.Kubeadm.KubeletConfiguration = map[string]any{"maxPods": 200}
		if _, err := scenario.ReplaceHost(t.Context(), w, changed, dirs[1], "cp-1", "", nil); err != nil {
			t.Fatal(err)
		}
		if lack := withoutPolicy(w, c, "first"); len(lack) > 0 {
			t.Errorf("%q lack the file", lack)
		}
		if text := fileOn(w, "cp-2", kubehost.KubeletConfig) + fileOn(w, "cp-2", applied.File); strings.Contains(text, "maxPods") {
			t.Errorf("replace has applied or recorded the setting: %s", text)
		}
		turns, _, err := applying(t, w, changed, dirs[0], apply.Options{}, nil)
		if slices.Sort(turns); err != nil || !slices.Equal(turns, []string{"cp-2", "cp-3", "w-1"}) {
			t.Errorf("apply: turns of %q, error %v", turns, err)
		}
	})
}
