package adopt

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/drift"
)

// write renders the fields that Describe fills, in the order in which people read them.
func write(c *inventory.Cluster) ([]byte, error) {
	var out bytes.Buffer
	var failed error
	field := func(indent, key string, value any) {
		text, err := yaml.Marshal(map[string]any{key: value})
		if failed = errors.Join(failed, err); bytes.HasSuffix(text, []byte(key+": {}\n")) || bytes.HasSuffix(text, []byte(key+": null\n")) {
			return
		}
		for line := range strings.Lines(string(text)) {
			out.WriteString(indent + line)
		}
	}
	spec := c.Spec
	fmt.Fprintf(&out, "# A cluster that kubeadm made, as it was found.\napiVersion: %s\nkind: %s\n", inventory.APIVersion, inventory.Kind)
	field("", "metadata", c.Metadata)
	fmt.Fprintf(&out, "spec:\n  adopted:\n    packages: %t # whether upgrades use the hosts' apt or dnf\n", spec.Adopted.Packages)
	field("    ", "patches", spec.Adopted.Patches)
	field("  ", "kubernetes", spec.Kubernetes)
	field("  ", "endpoint", spec.Endpoint)
	spec.SSH.Agent = nil // a default
	field("  ", "ssh", spec.SSH)
	out.WriteString("  hosts:\n")
	for _, ih := range spec.Hosts {
		field("    - ", "name", ih.Name)
		field("      ", "address", ih.Address)
		if ih.InternalAddress != ih.Address {
			field("      ", "internalAddress", ih.InternalAddress)
		}
		if ih.IPv6Address != "" {
			field("      ", "ipv6Address", ih.IPv6Address)
		}
		field("      ", "role", ih.Role)
		field("      ", "labels", ih.Labels)
		field("      ", "taints", ih.Taints)
		if len(ih.KubeletArgs) > 0 {
			field("      ", "kubeletArgs", ih.KubeletArgs)
		}
	}
	network := drift.Object(spec.Network)
	delete(network, "cni")
	field("  ", "network", network)
	field("  ", "kubeadm", spec.Kubeadm)
	return out.Bytes(), failed
}
