package fidelity

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/ha-install/ha-install/provision/check/preflight/linkprobe"
)

func links() []Claim {
	return []Claim{{"a master times handshakes with a port that is open, and with one that is closed", []string{"perl ... 2380"}, func(ctx context.Context, s *Scene) string {
		took, err := linkprobe.RoundTrips(ctx, s.Host, 2380, []netip.Addr{s.Cluster.ControlPlanes()[1].IP(), s.Cluster.Workers()[0].IP()})
		return fmt.Sprint(len(took), " times, ", seen(err))
	}, "2 times, done"}}
}
