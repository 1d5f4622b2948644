package advise

import (
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

func (d hostDiagnosis) damageCauses() (all []facts.Cause) {
	for _, found := range d.st.DamageOn(d.h) {
		cause := d.cause(string(diagnose.BadCertificateFile), found.Text)
		switch {
		case !found.Needed && !d.hidesHealth(found.File):
		case found.File == certs.KubeletServer && d.st.Adopted:
			all = append(all, cause.FixedBy(advice.New(certs.NewKubeletServer)).OnHost().Noting("The kubelet then makes a new one."))
		case found.File == certs.KubeletServer:
			all = append(all, cause.FixedBy(facts.Apply))
		case found.Renewable():
			all = append(all, cause.FixedBy(facts.Renew))
		default:
			all = append(all, cause.ShownBy(advice.New("ls -lR %s", kubehost.PKIDir), "Copy that file from a healthy control plane node.").OnHost())
		}
	}
	return all
}

// hidesHealth reports whether a check has failed that authenticates with the file.
func (d hostDiagnosis) hidesHealth(file string) bool {
	return file == kubehost.AdminConf && d.h.APIServer != facts.OK || file == facts.EtcdClientCertificate && d.st.Quorum.State == quorum.Unknown
}
