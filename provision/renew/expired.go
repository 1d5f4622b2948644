package renew

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status"
)

// Expired is for a verb that starts hosts that were off. If a certificate has expired meanwhile, it does what
// Workflow does, under that verb's lock.
func Expired(ctx context.Context, s *session.Session, run *phase.Runner) (err error) {
	here := s.ConnectedSubset()
	r := newRenewal(here, Options{Lost: inventory.NotIn(here.Cluster, s.Cluster.Spec.Hosts)})
	r.hosts, err = session.Gather(ctx, r.Session, r.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, _ host.Host) (hostRenewal, error) {
		all, _, err := status.ReadCertificates(ctx, r.Session, ih, 0) // status names a damaged one
		return r.selectDue(all), err
	})
	if err != nil || len(r.hostsWhere(r.Cluster.Nodes(), func(n hostRenewal) bool { return n.anyExpired })) == 0 {
		return err
	}
	if err := r.survey(ctx); err != nil {
		return err
	}
	err = run.Run(ctx, r.stages())
	for _, ih := range s.Cluster.ControlPlanes() {
		s.ForgetClients(ih.Name)
	}
	return err
}
