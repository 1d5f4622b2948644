package drill_test

import (
	"context"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestADryRunChangesNothing(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	scenarios, err := drill.Select([]string{"etcd"})
	if err != nil {
		t.Fatal(err)
	}
	fakeclock.Run(t, func(t *testing.T) {
		plan, err := scenario.PlanBy(t.Context(), t, start.World(t, c), c, dirs[0], func(ctx context.Context, s *session.Session) (session.Plan, error) {
			return drill.Preview(drill.Options{Scenarios: scenarios}).Plan(ctx, s, nil)
		})
		if steps := scenario.InState(plan, phase.ToChange); err != nil || !slices.Contains(steps, "drill-etcd") {
			t.Errorf("the plan has %q: %v", steps, err)
		}
	})
}
