package recovery_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The manual's way for masters that are gone for good: recover, list others instead, and apply.
func TestNewMastersJoinARecoveredCluster(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	five := scenario.FiveMasters(c)
	start := scenario.BuildState(t, five, func(t *testing.T, w *sim.World) {
		scenario.MustApply(t, w, c, dir)
		scenario.LoseMasters(w, "cp-2", "cp-3")
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, five)
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dir, scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil); err != nil {
			t.Fatal(err)
		}
		after := scenario.WithoutCA(scenario.WithoutHosts(five, []string{"cp-2", "cp-3"}))
		if _, err := scenario.ApplyAll(t.Context(), w, after, dir, nil, nil); err != nil {
			t.Fatal(err)
		}
		if votes, bad := w.Votes(), w.Violations(); len(votes) != 3 || strings.Join(bad, "") != "" {
			t.Errorf("voters %q, violations %q", votes, bad)
		}
	})
}
