package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/layout"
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
	differ, err := DifferentSettings(running, wanted, ImmutableFields)
	if err != nil || len(differ) == 0 {
		return err
	}
	if len(differ) == 1 && strings.HasPrefix(differ[0], "spec.endpoint: ") {
		return &failure.ConflictError{
			What: "the inventory has another endpoint than the cluster",
			Why:  differ[0],
			Run:  "ha-install migrate endpoint INVENTORY, which moves the cluster there; or set spec.endpoint back",
		}
	}
	if !slices.ContainsFunc(differ, func(text string) bool { return !strings.Contains(text, ": the cluster has none, ") }) {
		return &failure.ConflictError{
			What: "the inventory adds IPv6 to a running cluster",
			Why:  strings.Join(differ, "\n     "),
			Run:  "ha-install migrate network INVENTORY, which adds it node by node; or remove spec.network.ipv6",
		}
	}
	return &failure.ConflictError{
		What: "the inventory changes what a running cluster cannot change",
		Why:  strings.Join(differ, "\n     "),
		Run:  "set these fields back to what the cluster has",
	}
}

// DifferentSettings says in which of the fields two ClusterConfigurations differ.
func DifferentSettings(running, wanted []byte, fields []immutableField) (differ []string, err error) {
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
			differ = append(differ, f.describe(is, want))
		}
	}
	return differ, nil
}

// describe names the IPv6 field if only the second of two networks differs.
func (f immutableField) describe(is, want string) string {
	first, second, _ := strings.Cut(is, ",")
	wantFirst, wantSecond, _ := strings.Cut(want, ",")
	if field, network := strings.CutPrefix(f.inventory, "spec.network."); network && first == wantFirst {
		text := fmt.Sprintf("spec.network.ipv6.%s: the cluster has %s, the inventory wants %s", field, cmp.Or(second, "none"), cmp.Or(wantSecond, "none"))
		if second != "" {
			text += "; Nodes and Services keep their addresses in it"
		}
		return text
	}
	return fmt.Sprintf("%s: the cluster has %s, the inventory wants %s", f.inventory, is, want)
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
