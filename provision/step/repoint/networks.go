package repoint

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// MaskFlag begins the controller-manager's flags for the size of a Node's subnets. It accepts other
// ones for two families than for one, so they must change together with the networks.
const MaskFlag = "node-cidr-mask-size"

// HasBothFamilies reports whether a ClusterConfiguration is dual stack.
func HasBothFamilies(document []byte) bool {
	var config clusterConfiguration
	return yaml.Unmarshal(document, &config) == nil && strings.Contains(config.Networking.ServiceSubnet, ",")
}

// MaskFlags returns those of the inventory.
func MaskFlags(c *inventory.Cluster) (flags []inventory.Arg) {
	for _, item := range listAt(c.Spec.Kubeadm.ClusterConfiguration, "controllerManager", "extraArgs") {
		if arg := argOf(item); strings.HasPrefix(arg.Name, MaskFlag) {
			flags = append(flags, arg)
		}
	}
	return flags
}

// Networks returns kubeadm's documents with the networks of c. Those of a node get the addresses of ih.
func Networks(c *inventory.Cluster, ih inventory.Host, content []byte) ([]byte, error) {
	documents := bytes.Split(content, []byte(separator))
	for i, document := range documents {
		var config map[string]any
		if err := yaml.Unmarshal(document, &config); err != nil {
			return nil, err
		}
		if err := setNetworks(c, ih, config); err != nil {
			return nil, err
		}
		edited, err := yaml.Marshal(config)
		if err != nil {
			return nil, err
		}
		documents[i] = bytes.TrimRight(edited, "\n")
	}
	return append(bytes.Join(documents, []byte(separator)), '\n'), nil
}

func setNetworks(c *inventory.Cluster, ih inventory.Host, config map[string]any) error {
	n := c.Spec.Network
	switch config["kind"] {
	case "ClusterConfiguration":
		return errors.Join(
			unstructured.SetNestedField(config, n.PodCIDRs(), "networking", "podSubnet"),
			unstructured.SetNestedField(config, n.ServiceCIDRs(), "networking", "serviceSubnet"),
			replaceArgs(config, MaskFlag, MaskFlags(c), "controllerManager", "extraArgs"))
	case "InitConfiguration", "JoinConfiguration":
		return replaceArgs(config, "node-ip", kubeadm.KubeletArgs(ih), "nodeRegistration", "kubeletExtraArgs")
	case "KubeProxyConfiguration":
		if config["clusterCIDR"] == n.PodCIDR {
			config["clusterCIDR"] = n.PodCIDRs()
		}
	}
	return nil
}

// replaceArgs puts the wanted flags that begin with prefix in the place of those that a list has.
func replaceArgs(config map[string]any, prefix string, wanted []inventory.Arg, path ...string) error {
	matches := func(item any) bool { return strings.HasPrefix(argOf(item).Name, prefix) }
	list := listAt(config, path...)
	at := slices.IndexFunc(list, matches)
	if at < 0 {
		at = len(list)
	}
	list = slices.DeleteFunc(list, matches)
	for _, arg := range slices.Backward(wanted) {
		if strings.HasPrefix(arg.Name, prefix) {
			list = slices.Insert(list, at, any(map[string]any{"name": arg.Name, "value": arg.Value}))
		}
	}
	if list == nil {
		return nil
	}
	return unstructured.SetNestedSlice(config, list, path...)
}

func listAt(config map[string]any, path ...string) []any {
	value, _, _ := unstructured.NestedFieldNoCopy(config, path...) // what is no list has no items
	list, _ := value.([]any)
	return list
}

func argOf(item any) inventory.Arg {
	arg, _ := item.(map[string]any)
	return inventory.Arg{Name: fmt.Sprint(arg["name"]), Value: fmt.Sprint(arg["value"])}
}
