package drill

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// slowDialer delays every connection in the tunnel, and those to pods in the network too.
type slowDialer struct{ tunnel, network time.Duration }

func (s slowDialer) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	if !phase.Pause(ctx, s.tunnel) || strings.HasPrefix(address, "10.244.") && !phase.Pause(ctx, s.network) {
		return nil, ctx.Err()
	}
	conn, other := net.Pipe()
	return conn, other.Close()
}

func TestOnlyThePodNetworkCountsAgainstAConnection(t *testing.T) {
	fakeclock.Run(t, func(t *testing.T) {
		for way, fails := range map[slowDialer]bool{
			{network: 900 * time.Millisecond}:             false,
			{network: 1100 * time.Millisecond}:            true,
			{tunnel: 2 * time.Second}:                     false,
			{tunnel: 2 * time.Second, network: time.Hour}: true,
		} {
			if _, err := connectPod(t.Context(), way, "10.244.1.2:8080"); (err != nil) != fails {
				t.Errorf("%v: %v", way, err)
			}
			time.Sleep(way.tunnel) // net/http lets a dial outlive its request
		}
	})
}
