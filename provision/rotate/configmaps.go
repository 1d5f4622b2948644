package rotate

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

// staleConfigMap is one that Kubernetes does not rid of an old CA by itself.
type staleConfigMap struct {
	namespace, name string
	edit            func(data map[string]string) (changed bool, err error)
}

// forgetOldCAs runs after the last API server has restarted, which would add its CAs again.
func (r *rotation) forgetOldCAs() phase.Phase {
	stale := []staleConfigMap{
		// Aggregated API servers and the scheduler trust it. API servers only ever add to it.
		{metav1.NamespaceSystem, "extension-apiserver-authentication", func(data map[string]string) (changed bool, _ error) {
			for _, key := range []string{"client-ca-file", "requestheader-client-ca-file"} {
				if rest, had := r.cas.WithoutOld([]byte(data[key])); had {
					data[key], changed = string(rest), true
				}
			}
			return changed, nil
		}},
		// kubeadm join, run by hand, finds the cluster's CA in it.
		{metav1.NamespacePublic, "cluster-info", func(data map[string]string) (bool, error) {
			kubeconfig, err := nodeFiles{cas: r.cas}.kubeconfig([]byte(data["kubeconfig"]))
			if kubeconfig != nil {
				data["kubeconfig"] = string(kubeconfig)
			}
			return kubeconfig != nil, err
		}},
	}
	var changes []phase.Change
	for _, cm := range stale {
		changes = append(changes, phase.Change{Kind: phase.ChangeObject, Name: "ConfigMap " + cm.namespace + "/" + cm.name, Text: "without the old CAs"})
	}
	return phase.Phase{Name: "distrust", Explain: phase.Explains(changes...), Do: func(ctx context.Context) error {
		client, err := r.AnyAPI(ctx)
		for _, cm := range stale {
			if err == nil {
				err = retry.RetryOnConflict(retry.DefaultRetry, func() error { return cm.update(ctx, client) })
			}
		}
		return err
	}}
}

func (s staleConfigMap) update(ctx context.Context, client *kube.Client) error {
	all := client.CoreV1().ConfigMaps(s.namespace)
	cm, err := all.Get(ctx, s.name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if changed, err := s.edit(cm.Data); !changed || err != nil {
		return err
	}
	_, err = all.Update(ctx, cm, metav1.UpdateOptions{})
	return err
}
