package simulated

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// emptied returns the cluster as its inventory reads once the last flag is commented out.
func emptied(c *inventory.Cluster) *inventory.Cluster {
	changed := *c
	changed.Spec.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"extraArgs": nil}}
	return &changed
}

func encrypting(w *sim.World, c *inventory.Cluster) (n int) {
	for _, ih := range c.ControlPlanes() {
		n += strings.Count(string(w.Host(ih.Name).Files[layout.APIServerManifest].Content), "--encryption-provider-config")
	}
	return n
}

func wantRefusal(t *testing.T, about string, changed int, err error, text string) {
	t.Helper()
	if !errors.As(err, new(*failure.ConflictError)) || !strings.Contains(err.Error(), text) || changed > 0 {
		t.Errorf("%s: %d changes and the error %v, want none and %q", about, changed, err, text)
	}
}

func TestAnEmptySectionKeepsTheSafeguardsOfANewCluster(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		tally, err := scenario.UpgradeAll(t.Context(), w, emptied(c), dirs[0], nil)
		if n := encrypting(w, c); err != nil || tally.Changed > 0 || n != 3 {
			t.Errorf("%d changes, %d masters encrypt, error %v", tally.Changed, n, err)
		}
	})
}

func TestAnEmptySectionChangesNothingOnARunningCluster(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.StateWithoutDefaults(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		tally, err := scenario.UpgradeAll(t.Context(), w, emptied(c), dirs[0], nil)
		wantRefusal(t, "upgrade", tally.Changed, err, "never gets ready (cp-1, cp-2, cp-3)")
		changes, err := scenario.ApplyChanges(t.Context(), w, emptied(c), dirs[0])
		wantRefusal(t, "apply", len(changes), err, "apiServer.extraArgs is empty")

		noRuntimes := *c
		noRuntimes.Spec.Containerd = map[string]any{"plugins": nil}
		changes, err = scenario.ApplyChanges(t.Context(), w, &noRuntimes, dirs[0])
		wantRefusal(t, "containerd", len(changes), err, "spec.containerd.plugins is empty")

		// An earlier release has taken the flag from the first master.
		h := w.Host("cp-1")
		h.Put(layout.APIServerManifest, 0o600, strings.Replace(string(h.Files[layout.APIServerManifest].Content), "--encryption-provider-config", "--other", 1))
		tally, err = scenario.UpgradeAll(t.Context(), w, emptied(c), dirs[0], nil)
		wantRefusal(t, "after an interrupted upgrade", tally.Changed, err, "never gets ready (cp-2, cp-3)")
	})
}

func TestAClusterThatWasMadeWithEmptySectionsKeepsWorking(t *testing.T) {
	t.Parallel()
	made, dirs := emptied(clusters.Prod()), scenario.BaseDirs(t)
	made.Spec.Containerd = map[string]any{"plugins": nil}
	five := scenario.FiveMasters(made)
	start := scenario.StateWithoutDefaults(t, made, five)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, five)
		if tally, err := scenario.UpgradeAll(t.Context(), w, made, dirs[0], nil); err != nil || tally.Changed > 0 {
			t.Errorf("upgrade: %d changes, error %v", tally.Changed, err)
		}
		tidied := *five
		tidied.Spec.Kubeadm.ClusterConfiguration = maps.Clone(five.Spec.Kubeadm.ClusterConfiguration)
		delete(tidied.Spec.Kubeadm.ClusterConfiguration, "apiServer")
		changes, err := scenario.ApplyChanges(t.Context(), w, &tidied, dirs[0])
		wantRefusal(t, "masters that would encrypt alone", len(changes), err, "a new master would encrypt")

		scenario.MustApply(t, w, five, dirs[0])
		if n := encrypting(w, five); n != 0 {
			t.Errorf("%d masters encrypt", n)
		}
		scenario.MustUpgrade(t, w, &tidied, dirs[0])
		if n := encrypting(w, five); n != 5 {
			t.Errorf("without the empty section, %d masters encrypt", n)
		}
	})
}
