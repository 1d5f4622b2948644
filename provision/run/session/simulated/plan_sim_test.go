package simulated

import (
	"encoding/json"
	"testing"

	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/resaved"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestResavedPlan(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	fakeclock.Run(t, func(t *testing.T) {
		plan, err := scenario.PlanOf(t.Context(), t, scenario.NewWorld(t, c), c, scenario.BaseDirs(t)[0])
		if err != nil {
			t.Fatal(err)
		}
		data, err := json.MarshalIndent(plan, "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		for form, text := range resaved.Saved(string(data) + "\n") {
			if got, err := session.ReadPlan([]byte(text)); err != nil || got.Digest != plan.Digest {
				t.Errorf("%s: %v", form, err)
			}
		}
	})
}
