package controlplane

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// credentialsToGenerate lists the certificates and kubeconfigs that kubeadm will generate on
// a master.
func credentialsToGenerate(ctx context.Context, k *node.Kit, ih inventory.Host, h host.Reader, o kubeadm.Init) ([]string, error) {
	old, err := StaleKubeadmFiles(ctx, k, ih, o)
	if err != nil || len(old) > 0 {
		return layout.MasterCredentials, err
	}
	return hostfiles.Missing(ctx, h, layout.MasterCredentials)
}

// explainNewCertificates returns plan entries, without content, for certificates that kubeadm
// will generate.
func explainNewCertificates(missing []string) []phase.Change {
	var made []phase.Change
	for _, p := range missing {
		made = append(made, phase.Change{Kind: phase.ChangeCertificate, Name: p, New: true, Withheld: phase.WithheldSecret})
	}
	return made
}
