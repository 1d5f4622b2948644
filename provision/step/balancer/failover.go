package balancer

import (
	"bytes"
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// PreparedForFailover checks that the balancers know about spec.failover before the API servers do.
// An older health check would cut all clients during an election.
func PreparedForFailover(s *session.Session) phase.Check {
	return phase.Check{Name: "the balancers' health checks", Run: func(ctx context.Context) error {
		if !s.Cluster.ProbesEtcd() {
			return nil
		}
		return phase.Final(s.Each(ctx, s.Cluster.Balancers(), func(ctx context.Context, _ inventory.Host, h host.Host) error {
			config, err := h.ReadFile(ctx, templates.HAProxyConfigPath)
			if err != nil || bytes.Contains(config, []byte("backend "+templates.HAProxyEtcdProbe)) {
				return err
			}
			return &failure.ConflictError{
				What: "HAProxy is not configured for spec.failover: fast",
				Why:  "upgrade does not change the balancers, and their health checks must change first",
				Run:  "ha-install apply INVENTORY, with the version that the cluster runs; then upgrade again",
			}
		}))
	}}
}
