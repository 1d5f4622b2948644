package apply_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/golden"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// TestPlanAsJSON pins a plan's JSON. It keeps only the header of each diff, because package
// templates tests the contents.
func TestPlanAsJSON(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		plan, err := scenario.PlanOf(t.Context(), t, scenario.NewWorld(t, c), scenario.WithoutCA(c), dirs[0])
		if err != nil {
			t.Fatal(err)
		}
		plan.Digest, plan.Inputs = "", nil
		kept := map[string]bool{"lb-1": true, "cp-1": true, "cp-3": true, "w-1": true, "": true}
		var steps []phase.PlannedStep
		for _, s := range plan.Steps {
			if !kept[s.Host] {
				continue
			}
			for i, change := range s.Changes {
				if lines := strings.SplitAfter(change.Diff, "\n"); len(lines) > 2 {
					s.Changes[i].Diff, s.Changes[i].Bytes = strings.Join(lines[:2], ""), 0
				}
			}
			steps = append(steps, s)
		}
		plan.Steps = steps
		data, err := json.MarshalIndent(plan, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		golden.Check(t, "plan.json", append(data, '\n'))
	})
}
