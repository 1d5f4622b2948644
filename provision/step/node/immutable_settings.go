package node

import (
	"cmp"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// immutableField names a setting in a ClusterConfiguration and in an inventory.
type immutableField struct{ field, inventory string }

// ImmutableFields are the settings of a cluster that every certificate, kubeconfig and
// Service in it depends on.
var ImmutableFields = []immutableField{
	{"controlPlaneEndpoint", "spec.endpoint"},
	{"networking.podSubnet", "spec.network.podCIDR"},
	{"networking.serviceSubnet", "spec.network.serviceCIDR"},
	{"networking.dnsDomain", "spec.network.dnsDomain"},
}

// RequireImmutableSettings compares the immutable fields of two ClusterConfiguration documents. It
// reports all differences in one error.
func RequireImmutableSettings(running, wanted []byte) error {
	differ, err := differences(running, wanted, ImmutableFields)
	return cmp.Or(err, gatekeeper.Immutable(differ).OrNil())
}

// DifferentSettings says in which of the fields two ClusterConfigurations differ.
func DifferentSettings(running, wanted []byte, fields []immutableField) (differ []string, err error) {
	found, err := differences(running, wanted, fields)
	return gatekeeper.Describe(found), err
}

func differences(running, wanted []byte, fields []immutableField) (differ []gatekeeper.Difference, err error) {
	var r, w map[string]any
	if err := yaml.Unmarshal(running, &r); err != nil {
		return nil, fmt.Errorf("ConfigMap %s: %w", layout.KubeadmConfigMap, err)
	}
	if err := yaml.Unmarshal(wanted, &w); err != nil {
		return nil, err
	}
	for _, f := range fields {
		is, want := SettingAt(r, f.field), SettingAt(w, f.field)
		if f.field == "controlPlaneEndpoint" {
			is = kubeadm.WithDefaultPort(is)
		}
		if is != want {
			differ = append(differ, gatekeeper.Difference{Field: f.inventory, Is: is, Want: want})
		}
	}
	return differ, nil
}

// SettingAt returns the string at a dotted path, or "" if there is none.
func SettingAt(m map[string]any, path string) string {
	keys := strings.Split(path, ".")
	for _, key := range keys[:len(keys)-1] {
		m, _ = m[key].(map[string]any)
	}
	s, _ := m[keys[len(keys)-1]].(string)
	return s
}

// ComponentConfig is a configuration that kubeadm keeps in a ConfigMap of kube-system.
type ComponentConfig struct{ ConfigMap, Key, Group string }

// The component configurations that kubeadm stores.
var (
	KubeletConfigMap   = ComponentConfig{"kubelet-config", "kubelet", kubeadm.KubeletGroup}
	KubeProxyConfigMap = ComponentConfig{"kube-proxy", "config.conf", kubeadm.KubeProxyGroup}
)
