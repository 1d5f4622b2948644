package renew

import (
	"context"
	"embed"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

//go:embed *.sh
var scripts embed.FS

// reissueScript issues certificates and kubeconfigs that are missing. kubeadm can renew only
// those that it can read.
var reissueScript = shell.Script(scripts, "renew/reissue.sh", nil)

// noteDamage adds a host's damaged files to what it needs. They are as urgent as expired ones.
// unreadable are the errors of status.ReadCertificates.
func (n *hostRenewal) noteDamage(ctx context.Context, ih inventory.Host, h host.Reader, unreadable []error) (err error) {
	n.kubeletDamaged = slices.ContainsFunc(unreadable, func(err error) bool { return certs.UnreadableFile(err) == certs.KubeletClient })
	if ih.Role == inventory.RoleControlPlane {
		n.damaged, err = status.DamagedCertificates(ctx, h)
	}
	n.kubelet = n.kubelet || n.kubeletDamaged
	n.expired = n.expired || len(n.damaged) > 0
	n.anyExpired = n.anyExpired || n.expired || n.kubeletDamaged
	return err
}

// owesRestart reports whether a component has yet to load a file that was damaged or had expired.
// One that crashed on it has no process that could be stale, and may be in a long back-off.
func (r *renewal) owesRestart(ih inventory.Host) bool {
	n := r.hosts[ih.Name]
	damaged := slices.ContainsFunc(n.damaged, func(f certs.File) bool { return f.Process != "" })
	expired := slices.ContainsFunc(n.renew, func(c certs.Certificate) bool {
		return c.State == certs.Expired && (c.Process == certs.ControllerManager || c.Process == certs.Scheduler)
	})
	return (damaged || expired) && !r.isRenewed("restart", ih)
}

// reissue replaces a master's damaged files, and restarts nothing.
func (r *renewal) reissue(ih inventory.Host) phase.Phase {
	var names, paths []string
	var changes []phase.Change
	for _, f := range r.hosts[ih.Name].damaged {
		names, paths = append(names, f.Renewal), append(paths, f.Path)
		if key := f.Key(); key != "" {
			paths = append(paths, key)
		}
		changes = append(changes, phase.Change{Kind: phase.ChangeCertificate, Name: f.Path, Text: "issued again; it is missing or damaged", Withheld: phase.WithheldSecret})
	}
	return phase.Phase{
		Name: "reissue", Host: ih.Name,
		Do: func(ctx context.Context) error {
			for _, path := range paths {
				if _, err := r.On(ih.Name).MoveAside(ctx, path); err != nil {
					return err
				}
			}
			defer r.ForgetClients(ih.Name)
			return controlplane.RunKubeadmStep(ctx, r.Kit, ih, "reissue", reissueScript, kubeadm.Init{EtcdExisting: true}, names...)
		},
		Explain: phase.Explains(changes...),
	}
}
