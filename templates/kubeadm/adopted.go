package kubeadm

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"

	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

// Running is a cluster's ClusterConfiguration.
type Running = v1beta4.ClusterConfiguration

// Volume is an item of a component's extraVolumes.
type Volume = v1beta4.HostPathMount

// APIVersion is the only version of kubeadm's documents that this package reads and writes.
var APIVersion = v1beta4.SchemeGroupVersion.String()

// patchDir is where kubeadm finds the patches of the static pods. Older documents on a host name
// the directory "patches" beside it, whose files stay as they are.
const patchDir = "/var/lib/ha-install/kubeadm/pod-patches"

// PatchFiles returns the files that InitDocuments refers to. Every component has one, so
// that no patch outlives its place in the inventory. An adopted cluster's own patch comes last, and wins.
// memory is that of the master, in bytes.
func PatchFiles(c *inventory.Cluster, memory int64) (files []templates.File, err error) {
	for _, name := range inventory.StaticPods {
		content := cmp.Or(probePatches[name], "{}") + "\n"
		if c.Has(inventory.DefaultResources) {
			content += requestsPatch(name, memory)
		}
		if c.IsAdopted() && c.Spec.Adopted.Patches[name] != nil {
			own, err := json.Marshal(c.Spec.Adopted.Patches[name])
			if err != nil {
				return nil, fmt.Errorf("spec.adopted.patches.%s: %w", name, err)
			}
			content += "---\n" + string(own) + "\n"
		}
		files = append(files, templates.File{Path: patchDir + "/" + name + "+strategic.yaml", Mode: 0o600, Content: []byte(content)})
	}
	return files, nil
}

// WithDefaultPort returns a controlPlaneEndpoint with the port that kubeadm assumes if there is none.
func WithDefaultPort(endpoint string) string {
	if _, _, err := net.SplitHostPort(endpoint); err == nil || endpoint == "" {
		return endpoint
	}
	return net.JoinHostPort(endpoint, strconv.Itoa(templates.APIServerPort))
}

// Lacking returns the fields of a running configuration that the inventory would not give it,
// in the shape of spec.kubeadm. group is "" for the ClusterConfiguration.
func Lacking(c *inventory.Cluster, group string, running []byte) (map[string]any, error) {
	wanted, err := stored(c, group)
	if err == nil && group == "" {
		running, err = ComparableConfiguration(running)
	}
	if err != nil {
		return nil, err
	}
	var is, will map[string]any
	if err := yaml.Unmarshal(running, &is); err != nil {
		return nil, err
	}
	if err := yaml.Unmarshal(wanted, &will); err != nil {
		return nil, err
	}
	ignoreDefaultMode(group, is, will)
	if is["resolvConf"] == systemdResolv {
		delete(is, "resolvConf")
	}
	for _, key := range []string{"apiVersion", "kind", runtimeEndpoint} {
		delete(is, key)
	}
	return beyond(is, will), nil
}

// beyond returns the values of is that will does not have.
func beyond(is, will map[string]any) map[string]any {
	out := map[string]any{}
	for key, v := range is {
		other, given := will[key]
		if inner, nested := v.(map[string]any); nested {
			wanted, _ := other.(map[string]any)
			if left := beyond(inner, wanted); len(left) > 0 {
				out[key] = left
			}
			continue
		}
		// kubeadm prints the zero of most fields. It is a choice where the default is null, or left out.
		chosen := v == false || v == float64(0) || v == "0s" && given && other == nil
		if !alike(v, other) && (!unset(v) || chosen) {
			out[key] = v
		}
	}
	return out
}

// SettingsAsFound returns a master's kubeadm documents with the cluster's own ClusterConfiguration.
func SettingsAsFound(c *inventory.Cluster, h inventory.Host, running []byte) ([]byte, error) {
	documents, err := InitDocuments(c, h, Init{Unpatched: true})
	if err != nil {
		return nil, err
	}
	parts := strings.Split(string(documents), "\n---\n")
	parts[1] = strings.TrimSpace(strings.TrimPrefix(string(running), "---\n"))
	return []byte(strings.Join(parts, "\n---\n")), nil
}
