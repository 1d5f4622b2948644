package members_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestRemoveKeepsTheZonesAbleToFail(t *testing.T) {
	t.Parallel()
	five := fiveOnly(clusters.Prod())
	start := scenario.InstalledState(t, five, andTwoMore(five))
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.InZones(scenario.WithoutCA(five))
		for i, ih := range c.Spec.Hosts {
			c.Spec.Hosts[i].Zone = map[string]string{"cp-1": "a", "cp-4": "a", "cp-2": "b", "cp-5": "b", "cp-3": "c", "lb-1": "a", "lb-2": "b"}[ih.Name]
		}
		w := start.World(t, c)
		tally, err := scenario.RemoveHost(t.Context(), w, c, members.RemoveOptions{Host: "cp-4"}, nil)
		if err == nil || !strings.Contains(err.Error(), "afterwards, losing b loses quorum") || tally.Changed > 0 {
			t.Fatalf("%d changes, %v", tally.Changed, err)
		}
		if _, err := scenario.RemoveHost(t.Context(), w, c, members.RemoveOptions{Host: "cp-4", Force: true}, nil); err != nil {
			t.Errorf("with --force: %v", err)
		}
	})
}
