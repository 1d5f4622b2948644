package members

import (
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// pruneCertSANs removes from kubeadm's ConfigMap the SANs that only before has, so that
// future certificates omit the removed hosts.
func pruneCertSANs(remaining *node.Kit, before *inventory.Cluster) phase.Phase {
	p := phase.Phase{Name: "kubeadm-config", Explain: phase.Explains(phase.Change{
		Kind: phase.ChangeObject,
		Name: "ConfigMap kube-system/" + layout.KubeadmConfigMap,
		Text: "apiServer.certSANs: without the names of the host",
	})}
	return repoint.KubeadmConfig(remaining.Session, p, func(document []byte) ([]byte, error) {
		gone, err := removedSANs(before, remaining.Cluster)
		if err == nil {
			document, _, err = withoutSANs(document, gone)
		}
		return document, err
	})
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
