package addresses

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/kubeletflags"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

const (
	apiServerCertificate  = kubehost.PKIDir + "/apiserver.crt"
	etcdServerCertificate = kubehost.PKIDir + "/etcd/server.crt"
)

// The files that may have a host's own address. They are edited, and not rendered again, so that an adopted
// cluster keeps its settings.
var (
	certificates     = []string{apiServerCertificate, etcdServerCertificate, kubehost.PKIDir + "/etcd/peer.crt", certs.KubeletServer}
	kubeconfigs      = []string{kubehost.KubeletConf, kubehost.AdminConf, kubehost.SuperAdminConf, "/etc/kubernetes/controller-manager.conf", "/etc/kubernetes/scheduler.conf"}
	kubeadmDocuments = []string{kubehost.InitConfig, layout.SettingsFile, layout.StoredConfigFile}
)

func settings() []string {
	paths := append([]string{kubehost.JoinConfig, kubehost.KubeletConfig, kubeletflags.File}, kubeadmDocuments...)
	for _, component := range inventory.StaticPods {
		manifest := kubehost.ManifestDir + "/" + component + ".yaml"
		paths = append(paths, manifest, parked(manifest))
	}
	return paths
}

// editing returns a step that changes files in place. edit returns nil, or the same content, to keep a file.
func (c *change) editing(name string, ih inventory.Host, paths []string, edit func(path string, content []byte) ([]byte, error)) phase.Phase {
	return c.FileStep(name, ih, session.Files{
		Due: func(ctx context.Context, h host.Host) (due []host.File, _ error) {
			there, err := h.Stat(ctx, paths...)
			if err != nil {
				return nil, err
			}
			files, err := system.ReadAll(ctx, h, slices.Collect(maps.Keys(there))...)
			for _, path := range slices.Sorted(maps.Keys(files)) {
				edited, err := edit(path, files[path])
				if err != nil {
					return nil, fmt.Errorf("%s: %w", path, err)
				}
				if edited != nil && !bytes.Equal(edited, files[path]) {
					due = append(due, host.File{Path: path, Mode: there[path].Mode.Perm() & 0o644, Content: edited, Secret: true})
				}
			}
			return due, err
		},
		Explain: func(f host.File) phase.Change {
			return phase.Change{Kind: phase.ChangeFile, Name: f.Path, Text: "for the new addresses", Withheld: phase.WithheldSecret}
		},
	})
}

// rewrite gives a stopped host its new addresses, and the inventory's endpoint.
func (c *change) rewrite(ih inventory.Host) phase.Phase {
	h := c.hosts[ih.Name]
	return c.editing("addresses", ih, slices.Concat(certificates, kubeconfigs, settings()), func(path string, content []byte) ([]byte, error) {
		switch {
		case slices.Contains(certificates, path):
			return c.certificate(h, path, content)
		case slices.Contains(kubeconfigs, path):
			return c.kubeconfig(h, content)
		}
		return h.renumbered(content), nil
	})
}

// certificate keeps an old address that the host still has: etcd compares a peer's source address with its names.
func (c *change) certificate(h movedHost, path string, content []byte) ([]byte, error) {
	var add, drop []string
	for _, ip := range h.former {
		if add = append(add, h.successor(ip).String()); !slices.Contains(h.kept, ip) {
			drop = append(drop, ip.String())
		}
	}
	if path == apiServerCertificate {
		add = append(add, kubeadm.EndpointNames(c.Cluster)...)
	}
	signed, err := c.Secrets.CA.WithNames(content, add, drop)
	if r := c.Admission().Rotation; r != nil && errors.Is(err, pki.ErrForeign) {
		signed, err = r.Next.WithNames(content, add, drop)
	}
	if path == certs.KubeletServer && errors.Is(err, pki.ErrForeign) { // an adopted kubelet signs its own
		return nil, nil
	}
	return signed, err
}

// kubeconfig also gives the endpoint to one that does not lead to the host's own API server.
func (c *change) kubeconfig(h movedHost, content []byte) ([]byte, error) {
	content = h.renumbered(content)
	if !c.ownsNames() {
		return content, nil
	}
	own := net.JoinHostPort(h.IP().String(), layout.APIPort)
	moved, err := repoint.Kubeconfig(content, c.Endpoint(), func(server string) bool { return server != own })
	if moved == nil {
		return content, err
	}
	return moved, err
}

// documents gives a master's copies of kubeadm's configuration what kubeadm-config has now. An upgrade compares them.
func (c *change) documents(ih inventory.Host) phase.Phase {
	return c.editing("documents", ih, kubeadmDocuments, func(_ string, content []byte) ([]byte, error) { return repoint.Documents(c.Cluster, content) })
}
