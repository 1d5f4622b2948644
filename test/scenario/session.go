package scenario

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/test/sim"
)

// SlowDial connects each host after its time; one without never. Those that greet do
// so at once.
func SlowDial(w *sim.World, after map[string]time.Duration, greet ...string) session.Dial {
	return func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
		if slices.Contains(greet, ih.Name) {
			host.Greeted(ctx)
		}
		took, ever := after[ih.Name]
		if !ever {
			took = time.Hour
		}
		select {
		case <-time.After(took):
			return w.Dial(ctx, c, ih, dir)
		case <-ctx.Done():
			return nil, fmt.Errorf("%s: %w", ih.Name, ctx.Err())
		}
	}
}
