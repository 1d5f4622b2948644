package session

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates/timing"
)

// lookFor asks each host, in one command, what every workflow wants to know and what the job adds.
func (s *Session) lookFor(ctx context.Context, job Job) {
	ctx = phase.Reusing(ctx)
	s.look(ctx, s.Cluster.Spec.Hosts, func(ih inventory.Host, q *look.Questions) {
		_, _ = kubehost.RunningSteps(ctx, q) // first: if none runs then, none has changed what follows
		_, _ = gatekeeper.ReadHost(ctx, q, ih.Role)
		if ih.Role == inventory.RoleControlPlane {
			_, _ = EtcdClientTLS(ctx, q)
			q.Paths, q.Files = append(q.Paths, backup.IdentityPath), append(q.Files, backup.IdentityPath)
		}
		if job.Asks != nil {
			job.Asks(ctx, ih, q)
		}
	})
}

// lookPatience keeps a host that hangs from delaying the question that will name it.
const lookPatience = 10 * time.Second

func (s *Session) look(ctx context.Context, hosts []inventory.Host, ask func(inventory.Host, *look.Questions)) {
	ctx, cancel := timing.WithTimeout(ctx, s.ScaleTimeout(lookPatience), timing.SurveyTrips)
	defer cancel()
	_ = s.Each(ctx, s.Connected(hosts), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		look.Take(ctx, h, func(q *look.Questions) { ask(ih, q) })
		return nil
	})
}
