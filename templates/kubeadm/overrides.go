package kubeadm

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/fields"
)

// removingSections remove the installer's settings when they are empty, unless the cluster has DefaultMerging.
// Clusters were installed that way, and would break if a new master encrypted their Secrets or
// enforced Pod Security. Package safeguard protects the other clusters without that default.
var removingSections = []string{"apiServer", "apiServer.extraArgs", "apiServer.extraVolumes"}

// withoutEmptySections returns the inventory's fields without the empty sections that would remove settings of own.
func withoutEmptySections(c *inventory.Cluster, own *v1beta4.ClusterConfiguration) (map[string]any, error) {
	raw := c.Spec.Kubeadm.ClusterConfiguration
	base, err := fields.Object(own)
	for _, path := range fields.Emptied(base, raw) {
		if EmptyAPIServerFlags(c) == "" || !slices.Contains(removingSections, strings.Join(path, ".")) {
			raw = fields.Without(raw, path)
		}
	}
	return raw, err
}

// EmptyAPIServerFlags returns the inventory path of an empty section that leaves the API server
// without any extra flag, or "".
func EmptyAPIServerFlags(c *inventory.Cluster) string {
	if c.Has(inventory.DefaultMerging) {
		return ""
	}
	anyFlag := map[string]any{"apiServer": map[string]any{"extraArgs": []any{true}}}
	for _, path := range fields.Emptied(anyFlag, c.Spec.Kubeadm.ClusterConfiguration) {
		return "spec.kubeadm.clusterConfiguration." + strings.Join(path, ".")
	}
	return ""
}

// kubeadmVolumes returns the names of the volumes that kubeadm may give a component, by their
// mount paths (getHostPathVolumesForTheControlPlane).
func kubeadmVolumes(component string) map[string]string {
	if component == "scheduler" {
		return map[string]string{templates.KubernetesDir + "/scheduler.conf": "kubeconfig"}
	}
	names := map[string]string{templates.PKIDir: "k8s-certs", "/etc/ssl/certs": "ca-certs"}
	for _, dir := range []string{"/etc/pki/ca-trust", "/etc/pki/tls/certs", "/etc/ca-certificates", "/usr/share/ca-certificates", "/usr/local/share/ca-certificates"} {
		names[dir] = strings.ReplaceAll(dir, "/", "-")[1:]
	}
	if component == "controllerManager" {
		names[templates.KubernetesDir+"/controller-manager.conf"] = "kubeconfig"
	}
	return names
}

// withVolumesMerged makes a volume of raw replace ours or kubeadm's at the same mount path. The API
// rejects a pod that mounts one path twice. Volumes are merged by name, so it takes the other's name.
func withVolumesMerged(own *v1beta4.ClusterConfiguration, raw map[string]any) map[string]any {
	for _, component := range []string{"apiServer", "controllerManager", "scheduler"} {
		section, _ := raw[component].(map[string]any)
		volumes, _ := section["extraVolumes"].([]any)
		if len(volumes) == 0 {
			continue
		}
		names := kubeadmVolumes(component)
		if component == "apiServer" {
			for _, v := range own.APIServer.ExtraVolumes {
				names[v.MountPath] = v.Name
			}
		}
		raw, section = maps.Clone(raw), maps.Clone(section)
		raw[component], section["extraVolumes"] = section, renamed(volumes, names)
	}
	return raw
}

// renamed gives each volume the name that belongs to its mount path, unless one has that name already.
func renamed(volumes []any, names map[string]string) []any {
	out := slices.Clone(volumes)
	for i, item := range out {
		volume, _ := item.(map[string]any)
		at, _ := volume["mountPath"].(string)
		taken := slices.ContainsFunc(out, func(other any) bool {
			o, _ := other.(map[string]any)
			return o["name"] == names[at]
		})
		if names[at] != "" && !taken {
			volume = maps.Clone(volume)
			volume["name"], out[i] = names[at], volume
		}
	}
	return out
}
