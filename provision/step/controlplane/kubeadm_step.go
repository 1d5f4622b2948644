package controlplane

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// RunKubeadmStep runs a script on a master as a detached step. $1 is the path of the kubeadm
// configuration, and args follow.
func RunKubeadmStep(ctx context.Context, k *node.Kit, ih inventory.Host, step, script string, o kubeadm.Init, args ...string) error {
	return runKubeadmStepAt(ctx, k, ih, kubehost.ConfigDir+"/"+step+".yaml", step, script, o, args...)
}

// runKubeadmStepAt is RunKubeadmStep with an explicit path for the configuration.
func runKubeadmStepAt(ctx context.Context, k *node.Kit, ih inventory.Host, config, step, script string, o kubeadm.Init, args ...string) error {
	if err := uploadDocuments(ctx, k, ih, config, o); err != nil {
		return err
	}
	return kubehost.RunStep(ctx, k.On(ih.Name), step, phase.Sayer(ctx), append([]string{"sh", "-c", script, "sh", config}, args...)...)
}

// uploadDocuments writes a master's kubeadm configuration, and the files that it names.
func uploadDocuments(ctx context.Context, k *node.Kit, ih inventory.Host, config string, o kubeadm.Init) error {
	documents, err := k.Documents(ctx, ih, o)
	if err != nil {
		return err
	}
	platform, err := k.Platform(ctx, ih.Name)
	if err != nil {
		return err
	}
	patches, err := kubeadm.PatchFiles(k.Cluster, platform.Memory)
	if err == nil {
		named := hostfiles.FromTemplates(append(patches, templates.KubeletDropIn(ih)...))
		_, err = host.UploadAll(ctx, k.On(ih.Name), append(named, host.File{Path: config, Mode: 0o600, Content: documents}))
	}
	return err
}
