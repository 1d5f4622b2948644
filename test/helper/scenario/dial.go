package scenario

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// DialWithout returns a Dial for which the named host is unreachable.
func DialWithout(w *sim.World, name string) session.Dial {
	return func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
		if ih.Name == name {
			return nil, &host.UnreachableError{Host: name, Address: ih.Address + ":22", Err: os.ErrDeadlineExceeded}
		}
		return w.Dial(ctx, c, ih, dir)
	}
}

// DialOnlyMasters returns a Dial for which all masters but the named ones are unreachable.
func DialOnlyMasters(w *sim.World, masters ...string) session.Dial {
	return func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
		if ih.Role == inventory.RoleControlPlane && !slices.Contains(masters, ih.Name) {
			return nil, &host.UnreachableError{Host: ih.Name, Address: ih.Address + ":22", Err: os.ErrDeadlineExceeded}
		}
		return w.Dial(ctx, c, ih, dir)
	}
}

// SlowDial returns a Dial that delays each host by its entry in after, or by an hour if it has
// none. The hosts in greet send their SSH banner at once.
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
