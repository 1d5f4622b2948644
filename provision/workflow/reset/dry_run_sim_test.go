package reset_test

import (
	"context"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/reset"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestADryRunChangesNothing(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)

	fakeclock.Run(t, func(t *testing.T) {
		plan, err := scenario.PlanBy(t.Context(), t, start.World(t, c), c, dirs[0], func(ctx context.Context, s *session.Session) (session.Plan, error) {
			return reset.Workflow(reset.Options{}).Plan(ctx, s, nil)
		})
		steps := scenario.InState(plan, phase.ToChange)
		if err != nil || !slices.Contains(steps, "w-1: reset") || !slices.Contains(steps, "cp-1: wipe") {
			t.Errorf("the plan has %q: %v", steps, err)
		}
	})
}
