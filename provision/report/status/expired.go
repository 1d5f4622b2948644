package status

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/read"
	"github.com/ha-install/ha-install/provision/run/session"
)

// essentialCertificates lists the certificates that a master needs for etcd peering, for etcd
// and the API server to serve and connect, and for the kubelet to start.
var essentialCertificates = []string{
	kubehost.PKIDir + "/etcd/server.crt", kubehost.PKIDir + "/etcd/peer.crt", facts.EtcdClientCertificate,
	kubehost.PKIDir + "/apiserver.crt", kubehost.PKIDir + "/apiserver-etcd-client.crt", kubehost.AdminConf, certs.KubeletClient,
}

// expiredCertificates lists a master's expired essential certificates, earliest first.
type expiredCertificates struct {
	host  string
	files []facts.Expiry
}

// RequireValidCertificates fails if an essential certificate has expired on any of the
// masters, since their components would not start. Call it before any change, and before
// checking quorum: expired certificates look like lost quorum. away lists the unreachable
// hosts.
func RequireValidCertificates(ctx context.Context, s *session.Session, masters, away []inventory.Host) error {
	gone, err := session.Gather(ctx, s, masters, func(ctx context.Context, ih inventory.Host, h host.Host) ([]facts.Expiry, error) {
		p, err := read.ProbeHost(ctx, h, ih.Role)
		if err != nil {
			return nil, err
		}
		return slices.DeleteFunc(p.Certificates, func(e facts.Expiry) bool {
			return !slices.Contains(essentialCertificates, e.File) || time.Now().Before(e.NotAfter)
		}), nil
	})
	var expired []expiredCertificates
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		if len(gone[name]) > 0 {
			expired = append(expired, expiredCertificates{name, gone[name]})
		}
	}
	if err != nil || len(expired) == 0 {
		return err
	}
	return expiredCertificatesError(expired, away)
}

// expiredCertificatesError builds the error that lists expired certificates and how to renew them.
func expiredCertificatesError(expired []expiredCertificates, away []inventory.Host) error {
	var names, why []string
	for _, e := range expired {
		text := fmt.Sprintf("%s: %s since %s", e.host, e.files[0].File, e.files[0].NotAfter.UTC().Format(time.DateTime+"Z"))
		if more := len(e.files) - 1; more > 0 {
			text += fmt.Sprintf(", and %d more", more)
		}
		names, why = append(names, e.host), append(why, text)
	}
	return &failure.ConflictError{
		What: "certificates have expired on " + strings.Join(names, ", ") + "; nothing was changed",
		Why:  strings.Join(append(why, "without them etcd and the API do not come up, whatever else is wrong"), "\n     "),
		Run:  renewAdvice(away) + ", and may be the only fix needed; if not, the same command again",
	}
}

// renewAdvice says how to get new certificates while the hosts in away are unreachable.
func renewAdvice(away []inventory.Host) string {
	run := facts.Renew.String()
	if len(away) > 0 {
		run += ", with --lost " + strings.Join(inventory.HostNames(away), ",") + " if they stay unreachable"
	}
	return run + ". It needs neither the API nor quorum"
}
