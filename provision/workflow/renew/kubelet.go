package renew

import (
	"context"
	"math"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/step/node"
)

var renewKubeletScript = shell.Script(scripts, "renew/kubelet.sh", nil)

// stagedKubelet is the upload path of a kubelet's new certificate.
const stagedKubelet = layout.StateDir + "/kubelet-client.pem"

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
			cert, key, err := r.Secrets.CA.ClientCertificate(time.Now(), "system:node:"+ih.Name, []string{"system:nodes"}, pki.KubeletLifetime)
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

// installKubeletCertificate runs renewKubeletScript with a client certificate and its key.
func installKubeletCertificate(ctx context.Context, h host.Host, pair []byte, restart string) error {
	if _, err := h.Upload(ctx, host.File{Path: stagedKubelet, Mode: 0o600, Content: pair}); err != nil {
		return err
	}
	argv := []string{"sh", "-c", renewKubeletScript, "sh", stagedKubelet, certs.KubeletDir, time.Now().UTC().Format("2006-01-02-15-04-05"), restart}
	return kubehost.RunStep(ctx, h, stepKubelet, phase.Sayer(ctx), argv...)
}

func (r *renewal) servingCertificates() phase.Stage {
	rule := node.ServingCertRule{Within: r.Within}
	if r.All {
		rule.Within = math.MaxInt64
	}
	return node.ServingCertStage(r.Kit, r.Cluster.Nodes(), rule)
}
