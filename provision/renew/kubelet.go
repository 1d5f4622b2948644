package renew

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/status"
)

// RenewKubeletScript installs new kubelet certificates, keeps the old ones and restarts the
// kubelet. $1 is the client certificate and key, or empty. $2 is the kubelet's directory
// and $3 the timestamp for file names. $4 is "restart", or "try-restart" if a stopped
// kubelet must stay stopped. $5 names the serving certificate for the kubelet to
// regenerate, or is empty.
const RenewKubeletScript = `set -eu
umask 077
mkdir -p -- "$2"
if [ -n "$1" ]; then
	mv -f -- "$1" "$2/kubelet-client-$3.pem"
	ln -sfn -- "$2/kubelet-client-$3.pem" "$2/kubelet-client-current.pem.ha-install"
	mv -fT -- "$2/kubelet-client-current.pem.ha-install" "$2/kubelet-client-current.pem"
fi
if [ -n "$5" ]; then
	for f in "$2/$5.key" "$2/$5.crt"; do [ ! -e "$f" ] || mv -f -- "$f" "$f.$3"; done
fi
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
	due, restart := r.hosts[ih.Name].kubelet, "restart"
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
			return len(r.selectDue(all).kubelet) == 0, err
		},
		Do: func(ctx context.Context) error {
			h, err := r.Host(ih.Name)
			if err != nil {
				return err
			}
			now, client, server := time.Now(), "", ""
			if slices.Contains(due, certs.KubeletClient) {
				client = stagedKubelet
				cert, key, err := r.Secrets.CA.ClientCertificate(now, "system:node:"+ih.Name, []string{"system:nodes"}, kubeletLifetime)
				if err != nil {
					return err
				}
				if _, err := h.Upload(ctx, host.File{Path: client, Mode: 0o600, Content: append(cert, key...)}); err != nil {
					return err
				}
			}
			if slices.Contains(due, certs.KubeletServer) {
				server = strings.TrimSuffix(path.Base(certs.KubeletServer), ".crt")
			}
			stamp := now.UTC().Format("2006-01-02-15-04-05")
			argv := []string{"sh", "-c", RenewKubeletScript, "sh", client, certs.KubeletDir, stamp, restart, server}
			if err := kubehost.RunStep(ctx, h, stepKubelet, phase.Sayer(ctx), argv...); err != nil {
				return err
			}
			r.markRenewed("kubelet", ih)
			return nil
		},
		Gate: checks,
		Explain: func(context.Context) ([]phase.Change, error) {
			var changes []phase.Change
			for _, file := range due {
				text := "renewed, signed with the cluster's CA"
				if file == certs.KubeletServer {
					text = "moved aside: the kubelet makes itself another"
				}
				changes = append(changes, phase.Change{Kind: phase.ChangeCertificate, Name: file, Text: text, Withheld: phase.WithheldSecret})
			}
			return append(changes, phase.Change{Kind: phase.ChangeRestart, Name: "kubelet"}), nil
		},
	}
}
