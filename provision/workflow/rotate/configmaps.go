package rotate

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
)

// forgetOldCAs edits the ConfigMaps that Kubernetes does not rid of an old CA by itself.
// It runs after the last API server has restarted, which would add its CAs again.
func (r *rotation) forgetOldCAs() phase.Phase {
	stale := []kube.ConfigMapEdit{
		// Aggregated API servers and the scheduler trust it. API servers only ever add to it.
		{Namespace: metav1.NamespaceSystem, Name: "extension-apiserver-authentication", Optional: true, Edit: func(cm *corev1.ConfigMap) error {
			for _, key := range []string{"client-ca-file", "requestheader-client-ca-file"} {
				if rest, had := r.cas.WithoutOld([]byte(cm.Data[key])); had {
					cm.Data[key] = string(rest)
				}
			}
			return nil
		}},
		// kubeadm join, run by hand, finds the cluster's CA in it.
		{Namespace: metav1.NamespacePublic, Name: "cluster-info", Optional: true, Edit: kube.EditKey("kubeconfig", nodeFiles{cas: r.cas}.kubeconfig)},
	}
	var changes []phase.Change
	for _, cm := range stale {
		changes = append(changes, phase.Change{Kind: phase.ChangeObject, Name: cm.String(), Text: "without the old CAs"})
	}
	return phase.Phase{Name: "distrust", Explain: phase.Explains(changes...), Do: r.WithAPI(func(ctx context.Context, client *kube.Client) error {
		return kube.EditConfigMaps(ctx, client, stale...)
	})}
}
