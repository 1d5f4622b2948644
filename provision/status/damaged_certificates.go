package status

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"slices"
	"sync"

	"k8s.io/client-go/tools/clientcmd"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/quorum"
)

// DamagedCertificates returns a master's certificates and kubeconfigs that are missing, empty or cut
// short, as a full disk leaves them, or that lack their key. It leaves out the CAs and the kubelet's.
func DamagedCertificates(ctx context.Context, h host.Reader) (damaged []certs.File, _ error) {
	files := slices.DeleteFunc(certs.FilesFor(true, false, false), func(f certs.File) bool { return f.Renewal == "" })
	whole, errs := make([]bool, len(files)), make([]error, len(files))
	var keys []string
	var reads sync.WaitGroup
	for i, f := range files {
		reads.Go(func() { whole[i], errs[i] = isWhole(ctx, h, f.Path) })
		if f.Key() != "" {
			keys = append(keys, f.Key())
		}
	}
	seen, err := h.Stat(ctx, keys...)
	reads.Wait()
	if err = cmp.Or(err, cmp.Or(errs...)); err != nil {
		return nil, err
	}
	for i, f := range files {
		key, hasKey := seen[f.Key()]
		if !whole[i] || f.Key() != "" && (!hasKey || key.Size == 0 && key.Mode.IsRegular()) {
			damaged = append(damaged, f)
		}
	}
	return damaged, nil
}

func isWhole(ctx context.Context, h host.Reader, file string) (bool, error) {
	content, err := h.ReadFile(ctx, file)
	if errors.Is(err, fs.ErrNotExist) {
		return file == kubehost.SuperAdminConf, nil // only the first master has it, and its owner may remove it
	}
	return hasCertificate(content) || wholeKubeconfig(content), err
}

func hasCertificate(content []byte) bool {
	_, err := certutil.ParseCertsPEM(content)
	return err == nil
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

// damage is a file of credentials that cannot be loaded. A component that runs does not show that
// until it restarts.
type damage struct {
	file   string
	text   string
	needed bool // by a component, rather than by people
}

// damageOn leaves out a master that has yet to join, or has lost all its files: other causes name that.
func (c *evaluation) damageOn(h HostStatus) (all []damage) {
	const broken = " is missing or damaged"
	lost := slices.DeleteFunc(slices.Clone(certs.CAs), func(f certs.File) bool { return hasCertificate(h.pem[f.Path]) })
	if m, _ := c.st.member(h.Name); m.Role == quorum.Voter && len(lost) < len(certs.CAs) {
		for _, ca := range lost {
			all = append(all, damage{ca.Path, ca.Path + broken, true})
		}
		for _, f := range h.damaged {
			all = append(all, damage{f.Path, f.Path + " or its key" + broken, f.Process != ""})
		}
	}
	if content, there := h.pem[certs.KubeletClient]; there && !hasCertificate(content) {
		all = append(all, damage{certs.KubeletClient, certs.KubeletClient + " is damaged", true})
	}
	return all
}

func (c *evaluation) damagedCertificates(h HostStatus) {
	for _, d := range c.damageOn(h) {
		if d.needed {
			c.problem("%s: %s, so the host would not work after a restart", h.Name, d.text)
		} else {
			c.warn("%s: %s%s", h.Name, d.text, renewRemedy)
		}
	}
}

func (d hostDiagnosis) damageCauses() (all []Cause) {
	for _, found := range d.damageOn(d.h) {
		cause := d.cause(string(diagnose.BadCertificateFile), found.text)
		if !renewable(found.file) {
			all = append(all, cause.shownBy("ls -lR "+kubehost.PKIDir, "Copy that file from another control plane node.").onHost())
		} else if found.needed {
			all = append(all, cause.fixedBy(renewCommand))
		}
	}
	return all
}
