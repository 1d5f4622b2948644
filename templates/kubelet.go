package templates

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
)

// KubeletDropInRoot has a directory for each version of a host's own kubelet configuration.
const KubeletDropInRoot = "/etc/ha-install-kubelet"

// KubeletDropInName is the only file in each of those directories.
const KubeletDropInName = "50-ha-install.conf"

// KubeletDropIn returns the file with the kubelet fields of a host and its group, or none. kubeadm
// keeps writing the common configuration, and the kubelet merges this file over it.
//
// The directory is named after the content. So a new version has no effect, not even after a reboot,
// until the kubelet's flag --config-dir names it in that node's turn. A kubelet does not start
// without that directory, so the file travels with every document that has the flag.
func KubeletDropIn(h inventory.Host) []File {
	if len(h.KubeletConfiguration) == 0 {
		return nil
	}
	document := map[string]any{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration"}
	if byPriority, _ := h.KubeletConfiguration["shutdownGracePeriodByPodPriority"].([]any); len(byPriority) > 0 {
		// A kubelet does not start with both kinds.
		document["shutdownGracePeriod"], document["shutdownGracePeriodCriticalPods"] = "0s", "0s"
	}
	maps.Copy(document, h.KubeletConfiguration)
	content, err := yaml.Marshal(document)
	if err != nil {
		panic(err) // the inventory's decoder yields only what JSON can represent
	}
	sum := sha256.Sum256(content)
	return []File{{Path: path.Join(KubeletDropInRoot, fmt.Sprintf("%x", sum[:6]), KubeletDropInName), Mode: 0o600, Content: content}}
}
