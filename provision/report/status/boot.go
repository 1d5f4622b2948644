package status

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/templates/timing"
)

// Declared lists all that status expects a host of Debian's family to have.
func Declared(c *inventory.Cluster, ih inventory.Host) ([]declared.Item, error) {
	return declared.Host{Host: ih, Cluster: c, Release: distribution.Identify([]byte("ID=debian"))}.Items(declared.Found{})
}

const inspectTimeout = 15 * time.Second

// RequireBootable refuses to reboot hosts that lack something which their next boot needs.
func RequireBootable(ctx context.Context, s *session.Session, hosts []inventory.Host) error {
	type outlook struct {
		gaps   []declared.Gap
		faults []preflight.BootFault
	}
	found, err := session.Gather(ctx, s, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) (o outlook, _ error) {
		ctx, cancel := timing.WithTimeout(ctx, timing.ForHosts(inspectTimeout, len(s.Cluster.Spec.Hosts)), timing.SurveyTrips)
		defer cancel()
		var asking errgroup.Group
		asking.Go(func() (err error) { o.gaps, err = declared.Inspect(ctx, h, s.Cluster, ih); return err })
		asking.Go(func() (err error) { o.faults, err = preflight.NextBoot(ctx, s.Cluster, ih, h); return err })
		err := asking.Wait()
		return o, err
	})
	var reasons []string
	byApply := true
	for _, name := range slices.Sorted(maps.Keys(found)) {
		for _, f := range found[name].faults {
			if f.Fatal {
				reasons = append(reasons, name+": "+f.String())
				byApply = false
			} else {
				phase.Tell(ctx, "warning: "+name+": "+f.String())
			}
		}
		for _, g := range judge.Certain(found[name].gaps, s.Admission().Found) {
			if g.Vital {
				reasons = append(reasons, name+": "+g.String())
				byApply = byApply && g.ByApply()
			}
		}
	}
	if err != nil && ctx.Err() == nil { // a reboot may be the cure, as for a containerd that hangs
		phase.Tell(ctx, "warning: did not check all that the next boot needs: "+err.Error())
	}
	if len(reasons) == 0 {
		return ctx.Err()
	}
	run := "these commands"
	if byApply {
		run = "ha-install apply INVENTORY"
	}
	return &failure.ConflictError{What: "hosts would not work after a reboot", Why: strings.Join(reasons, "\n     "), Run: run + ", then the same command again"}
}
