package balancer

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// sparePatience is how long a restart waits for a balancer that it can do without.
const sparePatience = 10 * time.Second

// DrainToStop is Drain for a master whose API server is about to shut down. The balancers let it
// finish its requests. That includes those that are not drained, as far as they answer.
func DrainToStop(ctx context.Context, s *session.Session, master inventory.Host, lost ...string) error {
	if err := Drain(ctx, s, master, lost...); err != nil {
		return err
	}
	needed := inventory.HostNames(watched(s.Cluster))
	balancers := slices.DeleteFunc(s.Connected(s.Cluster.Spec.Hosts), func(ih inventory.Host) bool { return !s.Cluster.RunsHAProxy(ih) })
	return s.Each(ctx, balancers, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		if slices.Contains(needed, ih.Name) {
			return APIServerBackend.Spare(ctx, h, master.Name, timing.SpareClients)
		}
		briefly, cancel := timing.WithTimeout(ctx, sparePatience, timing.SurveyTrips)
		defer cancel()
		if err := APIServerBackend.Spare(briefly, h, master.Name, timing.SpareClients); err != nil && ctx.Err() == nil {
			phase.Tell(ctx, "the balancer of "+ih.Name+" may cut the last requests to "+master.Name+": "+err.Error())
		}
		return ctx.Err()
	})
}
