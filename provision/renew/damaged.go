package renew

import (
	"context"
	"crypto/tls"
	_ "embed"
	"slices"
	"strings"

	"k8s.io/client-go/tools/clientcmd"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// ReissueScript issues certificates and kubeconfigs that are missing. kubeadm can renew only
// those that it can read.
//
//go:embed reissue.sh
var ReissueScript string

// findDamaged returns a master's certificates and kubeconfigs that are missing, empty or cut short,
// as a full disk leaves them. readable are the certificates that its files have.
func findDamaged(ctx context.Context, h host.Reader, readable []certs.Certificate) (damaged []certs.File, err error) {
	files := slices.DeleteFunc(certs.FilesFor(true, false, false), func(f certs.File) bool { return f.Renewal == "" })
	var paths []string
	for _, f := range files {
		paths = append(paths, f.Path, f.Key())
	}
	seen, err := h.Stat(ctx, slices.DeleteFunc(paths, func(path string) bool { return path == "" })...)
	if err != nil {
		return nil, err
	}
	// A certificate that was cut short hides the next file from readable, and seems to have its content.
	inDoubt := slices.ContainsFunc(files, func(f certs.File) bool {
		_, there := seen[f.Path]
		return there && !slices.ContainsFunc(readable, func(c certs.Certificate) bool { return c.File == f.Path })
	})
	for _, f := range files {
		_, there := seen[f.Path]
		key, hasKey := seen[f.Key()]
		whole := true
		switch {
		case !there:
			whole = f.Path == kubehost.SuperAdminConf // only the first master has it, and its owner may remove it
		case f.Key() != "" && (!hasKey || key.Size == 0 && key.Mode.IsRegular()):
			whole = false
		case f.Key() == "" || inDoubt:
			content, err := h.ReadFile(ctx, f.Path)
			if err != nil {
				return nil, err
			}
			_, noCertificate := certutil.ParseCertsPEM(content)
			whole = noCertificate == nil || wholeKubeconfig(content)
		}
		if !whole {
			damaged = append(damaged, f)
		}
	}
	return damaged, nil
}

// wholeKubeconfig accepts any way to authenticate, but an embedded certificate must have its key.
func wholeKubeconfig(content []byte) bool {
	config, err := clientcmd.Load(content)
	if err != nil || len(config.AuthInfos) == 0 {
		return false
	}
	for _, user := range config.AuthInfos {
		if len(user.ClientCertificateData) == 0 || user.ClientKey != "" {
			continue
		}
		if _, err := tls.X509KeyPair(user.ClientCertificateData, user.ClientKeyData); err != nil {
			return false
		}
	}
	return true
}

// noteDamage adds a host's damaged files to what it needs. They are as urgent as expired ones.
// unreadable are the errors of status.ReadCertificates.
func (n *hostRenewal) noteDamage(ctx context.Context, ih inventory.Host, h host.Reader, readable []certs.Certificate, unreadable []error) (err error) {
	n.kubeletDamaged = slices.ContainsFunc(unreadable, func(err error) bool { return strings.HasPrefix(err.Error(), certs.KubeletClient+":") })
	if ih.Role == inventory.RoleControlPlane {
		n.damaged, err = findDamaged(ctx, h, readable)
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
			h, err := r.Host(ih.Name)
			if err != nil {
				return err
			}
			for _, path := range paths {
				if _, err := h.MoveAside(ctx, path); err != nil {
					return err
				}
			}
			defer r.ForgetClients(ih.Name)
			return controlplane.RunKubeadmStep(ctx, r.Kit, ih, "reissue", ReissueScript, kubeadm.Init{EtcdExisting: true}, names...)
		},
		Explain: phase.Explains(changes...),
	}
}
