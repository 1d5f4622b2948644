package members

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// pruneCertSANs removes from kubeadm's ConfigMap the SANs that only before has, so that
// future certificates omit the removed hosts.
func pruneCertSANs(remaining *node.Kit, before *inventory.Cluster) phase.Phase {
	wanted := func(ctx context.Context) (*kube.Client, *corev1.ConfigMap, bool, error) {
		client, err := remaining.AnyAPI(ctx)
		if err != nil {
			return nil, nil, false, err
		}
		cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, layout.KubeadmConfigMap, metav1.GetOptions{})
		if err != nil {
			return nil, nil, false, err
		}
		gone, err := removedSANs(before, remaining.Cluster)
		if err != nil {
			return nil, nil, false, err
		}
		document, changed, err := withoutSANs([]byte(cm.Data[layout.KubeadmConfigKey]), gone)
		if err != nil {
			return nil, nil, false, fmt.Errorf("ConfigMap %s: %w", layout.KubeadmConfigMap, err)
		}
		cm.Data[layout.KubeadmConfigKey] = string(document)
		return client, cm, changed, nil
	}
	return phase.Phase{
		Name: "kubeadm-config",
		Done: func(ctx context.Context) (bool, error) {
			_, _, changed, err := wanted(ctx)
			return !changed, err
		},
		Do: func(ctx context.Context) error {
			client, cm, _, err := wanted(ctx)
			if err != nil {
				return err
			}
			_, err = client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Update(ctx, cm, metav1.UpdateOptions{})
			return err
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{
				Kind: phase.ChangeObject,
				Name: "ConfigMap kube-system/" + layout.KubeadmConfigMap,
				Text: "apiServer.certSANs: without the names of the host",
			}}, nil
		},
	}
}

// removedSANs returns the certificate SANs that before has and after lacks.
func removedSANs(before, after *inventory.Cluster) ([]string, error) {
	var names [2][]string
	for i, c := range []*inventory.Cluster{before, after} {
		document, err := kubeadm.ClusterConfiguration(c, true)
		if err != nil {
			return nil, err
		}
		var config struct {
			APIServer struct{ CertSANs []string }
		}
		if err := yaml.Unmarshal(document, &config); err != nil {
			return nil, err
		}
		names[i] = config.APIServer.CertSANs
	}
	return slices.DeleteFunc(names[0], func(name string) bool { return slices.Contains(names[1], name) }), nil
}

// withoutSANs removes names from a ClusterConfiguration's certSANs. It preserves all
// other fields, including unknown ones.
func withoutSANs(document []byte, gone []string) ([]byte, bool, error) {
	var config map[string]any
	if err := yaml.Unmarshal(document, &config); err != nil {
		return nil, false, err
	}
	server, _ := config["apiServer"].(map[string]any)
	sans, _ := server["certSANs"].([]any)
	left := slices.DeleteFunc(slices.Clone(sans), func(san any) bool {
		name, ok := san.(string)
		return ok && slices.Contains(gone, name)
	})
	if len(left) == len(sans) {
		return document, false, nil
	}
	server["certSANs"] = left
	out, err := yaml.Marshal(config)
	return out, true, err
}
