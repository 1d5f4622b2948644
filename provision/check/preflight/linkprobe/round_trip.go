package linkprobe

import (
	"context"
	"embed"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

//go:embed *.pl
var scripts embed.FS

// roundTripScript times TCP handshakes on the host itself, so the operator's distance does not count.
var roundTripScript = shell.Script(scripts, "linkprobe/round_trip.pl", nil)

// roundTripsTimeout allows for six other masters that all answer at the last moment.
const roundTripsTimeout = 20 * time.Second

// RoundTrips measures the way from a host to addresses. Nothing needs to listen on the port.
// An address that does not answer has no entry.
func RoundTrips(ctx context.Context, from host.Reader, port int, to []netip.Addr) (map[netip.Addr]time.Duration, error) {
	ctx, cancel := timing.WithTimeout(ctx, roundTripsTimeout, timing.ReadTrips)
	defer cancel()
	argv := []string{"perl", "-e", roundTripScript, strconv.Itoa(port)}
	for _, address := range to {
		argv = append(argv, address.String())
	}
	out, err := from.Query(ctx, argv...)
	if err != nil {
		return nil, err
	}
	lines := strings.Fields(string(out))
	if len(lines) != len(to) {
		return nil, fmt.Errorf("got %d times for %d addresses", len(lines), len(to))
	}
	took := map[netip.Addr]time.Duration{}
	for i, line := range lines {
		if d, err := time.ParseDuration(line + "s"); err == nil {
			took[to[i]] = d
		}
	}
	return took, nil
}
