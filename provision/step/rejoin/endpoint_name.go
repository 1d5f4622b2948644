package rejoin

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// RequireEndpointName finds a master that has missed a change of the endpoint, as after a return to an older disk.
// An operation that began now could not prove the endpoint, and would keep migrate endpoint from adding the name.
func RequireEndpointName(ctx context.Context, s *session.Session, why, run string) error {
	if s.EndpointChange() == nil {
		return nil
	}
	name := s.Cluster.Spec.Endpoint.Host
	lacking, err := s.Where(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
		serving, err := system.ReadCertificate(ctx, h, kubehost.PKIDir+"/apiserver.crt")
		return err == nil && serving.VerifyHostname(name) != nil, err
	})
	if err != nil || len(lacking) == 0 {
		return err
	}
	return &failure.ConflictError{What: "the API server's certificate on " + strings.Join(lacking, ", ") + " lacks " + name, Why: why, Run: run}
}
