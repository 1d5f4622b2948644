package scenario

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/drill"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/test/sim"
)

// DrillAll is `ha-install drill` of the named scenarios; none are all.
func DrillAll(ctx context.Context, w *sim.World, c *inventory.Cluster, dir string, run *phase.Runner, names ...string) (drill.Report, error) {
	ctx = w.Begin(ctx, nil)
	site := session.Connect(ctx, c, dir, w.Dial)
	defer site.Close()
	scenarios, err := drill.Select(names)
	if err != nil {
		return drill.Report{}, err
	}
	return drill.Run(ctx, site, drill.Options{Scenarios: scenarios, Thresholds: drill.Defaults(), Rate: 4}, run)
}
