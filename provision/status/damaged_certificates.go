package status

import (
	"context"

	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/advice"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/kubehost"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/status/internal/certfiles"
)

// DamagedCertificates returns a master's certificates and kubeconfigs that are missing, empty or cut
// short, as a full disk leaves them, or that lack their key. It leaves out the CAs and the kubelet's.
func DamagedCertificates(ctx context.Context, h host.Reader) ([]certs.File, error) {
	damaged, err := certfiles.ReadDamaged(ctx, h)
	return damaged.Leaves, err
}

// WholeKeysScript prints the names of those files that hold a key up to its last line, so that the
// keys need not leave the host. grep exits with 2 if a file is missing.
const WholeKeysScript = certfiles.WholeKeysScript

// damage is a file of credentials that cannot be loaded. A component that runs does not show that
// until it restarts.
type damage struct {
	file   string
	text   string
	needed bool // by a component, rather than by people
}

// list adds the CAs that the master lacks. It is empty for a master without any CA, which has
// yet to join or has lost all its files: other causes name that.
func listDamage(d certfiles.Damaged, hasCA func(file string) bool) (all []damage) {
	const broken = " is missing or damaged"
	for _, ca := range certs.CAs {
		if !hasCA(ca.Path) {
			all = append(all, damage{ca.Path, ca.Path + broken, true})
		}
	}
	if len(all) == len(certs.CAs) {
		return nil
	}
	for _, key := range d.SharedKeys {
		all = append(all, damage{key, key + broken, certfiles.IsLoaded(key)})
	}
	for _, f := range d.Leaves {
		all = append(all, damage{f.Path, f.Path + " or its key" + broken, f.Process != ""})
	}
	return all
}

func (d damage) renewable() bool {
	return !certfiles.IsShared(d.file) && renewable(d.file)
}

func (d damage) withRemedy() string {
	if d.renewable() {
		return d.text + ": run " + renewCommand.String()
	}
	return d.text + ": copy it from another control plane node"
}

func (c *evaluation) damageOn(h HostStatus) (all []damage) {
	if m, _ := c.st.member(h.Name); m.Role == quorum.Voter {
		all = listDamage(h.damaged, func(file string) bool { return certfiles.HasCertificate(h.pem[file]) })
	}
	if content, there := h.pem[certs.KubeletClient]; there && !certfiles.HasCertificate(content) {
		all = append(all, damage{certs.KubeletClient, certs.KubeletClient + " is damaged", true})
	}
	for _, file := range h.damagedForKubelet {
		all = append(all, damage{file, file + " is damaged", true})
	}
	return all
}

func (c *evaluation) damagedCertificates(h HostStatus) {
	for _, d := range c.damageOn(h) {
		if d.needed {
			c.problem("%s: %s, so the host would not work after a restart", h.Name, d.text)
		} else {
			c.warn("%s: %s", h.Name, d.withRemedy())
		}
	}
}

func (d hostDiagnosis) damageCauses() (all []Cause) {
	for _, found := range d.damageOn(d.h) {
		cause := d.cause(string(diagnose.BadCertificateFile), found.text)
		switch {
		case !found.needed && !d.hidesHealth(found.file):
		case found.file == certs.KubeletServer:
			all = append(all, cause.fixedBy(advice.New(certs.NewKubeletServer)).onHost().
				advising(advice.Say("The kubelet then makes a new one, and ").Run(applyCommand).Say(" signs it.")))
		case found.renewable():
			all = append(all, cause.fixedBy(renewCommand))
		default:
			all = append(all, cause.shownBy(advice.New("ls -lR %s", kubehost.PKIDir), "Copy that file from a healthy control plane node.").onHost())
		}
	}
	return all
}

// hidesHealth reports whether a check has failed that authenticates with the file.
func (d hostDiagnosis) hidesHealth(file string) bool {
	return file == kubehost.AdminConf && d.h.APIServer != OK || file == etcdClientCertificate && d.st.Quorum.State == quorum.Unknown
}
