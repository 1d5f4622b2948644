package renew

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Expired is for a verb that starts hosts that were off. If a certificate has expired meanwhile, it does what
// Workflow does, under that verb's lock.
func Expired(ctx context.Context, s *session.Session, run *phase.Runner) (err error) {
	here := s.Only(func(ih inventory.Host) bool { return len(s.Connected([]inventory.Host{ih})) > 0 })
	r := newRenewal(here, Options{Lost: inventory.NotIn(here.Cluster, s.Cluster.Spec.Hosts)})
	r.hosts, err = session.GatherOrLeaveOut(ctx, r.Session, r.Cluster.Nodes(), func(ctx context.Context, ih inventory.Host, _ host.Host) (hostRenewal, error) {
		all, _, err := status.ReadCertificates(ctx, r.Session, ih, 0) // status names a damaged one
		return r.selectDue(all), err
	})
	if err != nil || len(r.hostsWhere(r.Cluster.Nodes(), func(n hostRenewal) bool { return n.anyExpired })) == 0 {
		return err
	}
	if err := r.survey(ctx); err != nil {
		return err
	}
	err = run.Run(ctx, r.sparingSickWorkers(r.stages()))
	for _, ih := range s.Cluster.ControlPlanes() {
		s.ForgetClients(ih.Name)
	}
	return err
}

// sparingSickWorkers ends the wait for a kubelet that cannot run, whatever its certificate.
func (r *renewal) sparingSickWorkers(stages []phase.Stage) []phase.Stage {
	for _, stage := range stages {
		for i, p := range stage.Phases {
			if ih, _ := r.Cluster.HostByName(p.Host); ih.Role == inventory.RoleWorker {
				stage.Phases[i] = gate.UnlessSick(r.Session, ih, p)
			}
		}
	}
	return stages
}
