package status

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Purpose says what a run needs a master's certificates for. Purposes combine with |.
type Purpose int

// The purposes.
const (
	ToAskEtcd Purpose = 1 << iota
	ToAskAPI
	ToStart // the control plane's components
)

func (p Purpose) needs(f certs.File) bool {
	return p&ToAskEtcd != 0 && f.Path == facts.EtcdClientCertificate ||
		p&ToAskAPI != 0 && f.Path == kubehost.AdminConf ||
		p&ToStart != 0 && f.Process != ""
}

// RequireWholeCertificates fails if a master's certificate or kubeconfig for the purpose is missing
// or damaged. A running cluster does not show that. away lists the unreachable hosts.
func RequireWholeCertificates(ctx context.Context, s *session.Session, masters, away []inventory.Host, p Purpose) error {
	return s.Each(ctx, masters, func(ctx context.Context, _ inventory.Host, h host.Host) error {
		damaged, err := DamagedCertificates(ctx, h)
		for _, f := range damaged {
			if p.needs(f) {
				return damagedCertificateError(f, away)
			}
		}
		return err
	})
}

func damagedCertificateError(f certs.File, away []inventory.Host) error {
	why := "without it, ha-install cannot tell whether this master works"
	if f.Process != "" {
		why = "without it, " + f.Process + " would not start again"
	}
	return &failure.ConflictError{What: f.Path + " or its key is missing or damaged", Why: why, Run: renewAdvice(away) + "; then the same command again"}
}

// RequireEtcdAccess fails if the verdict is UNKNOWN because ha-install lacks the tunnels or the
// certificate to ask these masters. Their members may all be healthy.
func RequireEtcdAccess(ctx context.Context, s *session.Session, v quorum.Verdict, masters, away []inventory.Host) error {
	if v.State != quorum.Unknown {
		return nil
	}
	if err := s.RequireTunnels(ctx, masters); err != nil {
		return err
	}
	return RequireWholeCertificates(ctx, s, masters, away, ToAskEtcd)
}
