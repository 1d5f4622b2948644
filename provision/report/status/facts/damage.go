package facts

import (
	"strings"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
)

// Renewable reports whether a certificate can be renewed. CA certificates cannot.
func Renewable(file string) bool { return !strings.HasSuffix(file, "ca.crt") }

// Damage is a file of credentials that cannot be loaded. A component that runs does not show that
// until it restarts.
type Damage struct {
	File   string
	Text   string
	Needed bool // by a component, rather than by people
}

// ListDamage adds the CAs that the master lacks. It is empty for a master without any CA, which has
// yet to join or has lost all its files: other causes name that.
func ListDamage(d certs.Damage, hasCA func(file string) bool) (all []Damage) {
	const broken = " is missing or damaged"
	for _, ca := range certs.CAs {
		if !hasCA(ca.Path) {
			all = append(all, Damage{ca.Path, ca.Path + broken, true})
		}
	}
	if len(all) == len(certs.CAs) {
		return nil
	}
	for _, key := range d.SharedKeys {
		all = append(all, Damage{key, key + broken, certs.IsLoaded(key)})
	}
	for _, f := range d.Leaves {
		all = append(all, Damage{f.Path, f.Path + " or its key" + broken, f.Process != ""})
	}
	return all
}

// Renewable reports whether a renewal replaces the file.
func (d Damage) Renewable() bool {
	return !certs.IsShared(d.File) && Renewable(d.File)
}

// WithRemedy returns the text, followed by what to do.
func (d Damage) WithRemedy() string {
	if d.Renewable() {
		return d.Text + ": run " + Renew.String()
	}
	return d.Text + ": copy it from another control plane node"
}

// DamageOn lists the damaged credentials of a host.
func (st *Cluster) DamageOn(h Host) (all []Damage) {
	if m, _ := st.Member(h.Name); m.Role == quorum.Voter {
		all = ListDamage(h.Damaged, func(file string) bool { return certs.HasCertificate(h.PEM[file]) })
	}
	if content, there := h.PEM[certs.KubeletClient]; there && !certs.HasCertificate(content) {
		all = append(all, Damage{certs.KubeletClient, certs.KubeletClient + " is damaged", true})
	}
	for _, file := range h.DamagedForKubelet {
		all = append(all, Damage{file, file + " is damaged", true})
	}
	return all
}

// EtcdClientCertificate is the one with which ha-install asks etcd.
const EtcdClientCertificate = kubehost.PKIDir + "/etcd/healthcheck-client.crt"
