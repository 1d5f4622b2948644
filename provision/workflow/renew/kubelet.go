package renew

import (
	"context"
	"math"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/step/node"
)

// RenewKubeletScript installs a kubelet's new client certificate, keeps the old one and restarts the
// kubelet. $1 is the certificate and key, $2 the kubelet's directory and $3 the timestamp for
// file names. $4 is "restart", or "try-restart" if a stopped kubelet must stay stopped.
const RenewKubeletScript = `set -eu
umask 077
mkdir -p -- "$2"
mv -f -- "$1" "$2/kubelet-client-$3.pem"
ln -sfn -- "$2/kubelet-client-$3.pem" "$2/kubelet-client-current.pem.ha-install"
mv -fT -- "$2/kubelet-client-current.pem.ha-install" "$2/kubelet-client-current.pem"
systemctl "$4" kubelet.service
`

// stagedKubelet is the upload path of a kubelet's new certificate.
const stagedKubelet = layout.StateDir + "/kubelet-client.pem"

// kubeletLifetime matches the validity of kubelet certificates that the controller-manager
// signs.
const kubeletLifetime = 365 * 24 * time.Hour

// renewKubelet signs a kubelet's client certificate. The kubelet cannot request one with an
// expired certificate or without the API.
func (r *renewal) renewKubelet(ih inventory.Host) phase.Phase {
	restart := "restart"
	checks := []phase.Check{gate.KubeletHealthy(r.Session, ih)}
	if r.filesOnly != nil && r.filesOnly.restoreInterrupted { // the restore has stopped kubelets, or is about to
		restart, checks = "try-restart", nil
	}
	return phase.Phase{
		Name: "kubelet", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			if r.isRenewed("kubelet", ih) {
				return true, nil
			}
			all, _, err := status.ReadCertificates(ctx, r.Session, ih, r.Within)
			return !r.selectDue(all).kubelet && !r.hosts[ih.Name].kubeletDamaged, err
		},
		Do: func(ctx context.Context) error {
			cert, key, err := r.Secrets.CA.ClientCertificate(time.Now(), "system:node:"+ih.Name, []string{"system:nodes"}, kubeletLifetime)
			if err != nil {
				return err
			}
			if err := installKubeletCertificate(ctx, r.On(ih.Name), append(cert, key...), restart); err != nil {
				return err
			}
			r.markRenewed("kubelet", ih)
			return nil
		},
		Gate: checks,
		Explain: phase.Explains(
			phase.Change{Kind: phase.ChangeCertificate, Name: certs.KubeletClient, Text: "renewed, signed with the cluster's CA", Withheld: phase.WithheldSecret},
			phase.Change{Kind: phase.ChangeRestart, Name: "kubelet"},
		),
	}
}

// installKubeletCertificate runs RenewKubeletScript with a client certificate and its key.
func installKubeletCertificate(ctx context.Context, h host.Host, pair []byte, restart string) error {
	if _, err := h.Upload(ctx, host.File{Path: stagedKubelet, Mode: 0o600, Content: pair}); err != nil {
		return err
	}
	argv := []string{"sh", "-c", RenewKubeletScript, "sh", stagedKubelet, certs.KubeletDir, time.Now().UTC().Format("2006-01-02-15-04-05"), restart}
	return kubehost.RunStep(ctx, h, stepKubelet, phase.Sayer(ctx), argv...)
}

func (r *renewal) servingCertificates() phase.Stage {
	rule := node.ServingCertRule{Within: r.Within}
	if r.All {
		rule.Within = math.MaxInt64
	}
	return node.ServingCertStage(r.Kit, r.Cluster.Nodes(), rule)
}
