package restore

import (
	"context"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
)

// fromOtherVersion reports whether the backup may be from another release than the hosts run.
func (r *InPlace) fromOtherVersion() bool {
	return !r.SourceIsCurrent && r.Source.Manifest.KubernetesVersion != r.Cluster.Spec.Kubernetes.Version
}

// kubeletAccessStages keeps `kubectl logs` and `exec` working on the data of an older release.
// On new hosts, kubeadm init does the same.
func (r *InPlace) kubeletAccessStages() []phase.Stage {
	if !r.fromOtherVersion() {
		return nil
	}
	return []phase.Stage{phase.One(phase.Phase{
		Name: "kubelet-access",
		Do: r.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return client.AllowKubeletAccess(ctx)
		}),
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeObject, Name: "ClusterRoleBinding " + kube.KubeletAccessBinding,
			Text: "created if the backup lacks it; kubectl logs and exec need it",
		}),
	})}
}
