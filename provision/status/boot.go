package status

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/distribution"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/declared"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status/internal/judge"
	"github.com/ha-install/ha-install/templates/timing"
)

// Declared lists all that status expects a host of Debian's family to have.
func Declared(c *inventory.Cluster, ih inventory.Host) ([]declared.Item, error) {
	return declared.Host{Host: ih, Cluster: c, Release: distribution.Identify([]byte("ID=debian"))}.Items(declared.Found{})
}

const inspectTimeout = 15 * time.Second

// RequireBootable refuses to reboot hosts that lack something which their next boot needs.
func RequireBootable(ctx context.Context, s *session.Session, hosts []inventory.Host) error {
	found, err := session.Gather(ctx, s, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) ([]declared.Gap, error) {
		ctx, cancel := timing.WithTimeout(ctx, timing.ForHosts(inspectTimeout, len(s.Cluster.Spec.Hosts)), timing.SurveyTrips)
		defer cancel()
		return declared.Inspect(ctx, h, s.Cluster, ih)
	})
	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		for _, g := range judge.Certain(found[name], s.Admission().Found) {
			if g.Vital {
				reasons = append(reasons, name+": "+g.String())
			}
		}
	}
	if err != nil && ctx.Err() == nil { // a reboot may be the cure, as for a containerd that hangs
		phase.Tell(ctx, "warning: did not check all that the next boot needs: "+err.Error())
	}
	if len(reasons) == 0 {
		return ctx.Err()
	}
	return &failure.ConflictError{What: "hosts would not work after a reboot", Why: strings.Join(reasons, "\n     "), Run: "these commands, then the same command again"}
}
