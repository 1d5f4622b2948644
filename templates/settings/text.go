package settings

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// rawText checks the text of raw fields, which becomes flags, paths and image names. The inventory's
// decoder has checked all typed fields.
func (k *checker) rawText() {
	spec := k.cluster.Spec
	k.oneLine(clusterField, spec.Kubeadm.ClusterConfiguration)
	k.oneLine("spec.kubeadm.kubeletConfiguration", spec.Kubeadm.KubeletConfiguration)
	k.oneLine("spec.kubeadm.kubeProxyConfiguration", spec.Kubeadm.KubeProxyConfiguration)
	k.oneLine(containerdField, spec.Containerd)
	for i, h := range spec.Hosts {
		for j, arg := range h.KubeletArgs {
			// kubeadm joins the flags into one quoted variable, which systemd splits at spaces.
			if strings.ContainsAny(arg.Name+arg.Value, ` "`) {
				k.strictAt(fmt.Sprintf("spec.hosts[%d].kubeletArgs[%d]", i, j), "a space or a double quote would split this flag, and stop the kubelet",
					"remove it, and separate items by commas alone")
			}
			if label := forbiddenLabel(arg); label != "" {
				k.strictAt(fmt.Sprintf("spec.hosts[%d].kubeletArgs[%d]", i, j), "a kubelet may not give itself the label "+label+", and does not start with it",
					"write it under the labels of the host or its group")
			}
		}
	}
}

// oneLine reports control characters and line breaks in the keys and values below path. It quotes no
// value: some are secret.
func (k *checker) oneLine(path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			k.oneLine(strictyaml.Child(path, key), key)
			k.oneLine(strictyaml.Child(path, key), value[key])
		}
	case []any:
		for i, item := range value {
			k.oneLine(fmt.Sprintf("%s[%d]", path, i), item)
		}
	case string:
		variable := strings.Contains(path, ".extraEnvs[") && strings.HasSuffix(path, ".value") // it may hold a certificate
		if control := usertext.Control(value); control != "" {
			k.strictAt(path, "the text contains "+control, "remove it; between double quotes, a backslash begins such a character")
		} else if strings.ContainsAny(value, "\r\n") && !variable {
			k.strictAt(path, "the text contains a line break", `write it on one line; after "|" or ">", YAML adds a final line break`)
		}
	}
}
