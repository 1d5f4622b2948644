package adopt

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Controllers set and remove labels and taints as a Node's state changes. In an inventory, apply would
// put such a one back, and could keep pods off that Node for good.

// passingDomains belong to controllers that do so. Their subdomains count too.
var passingDomains = []string{
	"cilium.io", "karpenter.sh", "karpenter.k8s.aws", "weave.works", "kured.dev", "cluster.x-k8s.io", "csi.aws.com", "medik8s.io",
	"upgrade.cattle.io", "istio.io", "k0sproject.io",
}

// passingWords are in the keys of other such taints.
var passingWords = []string{"ClusterAutoscaler", "not-ready", "uninitialized", "unreachable", "shutdown", "reboot", "drain", "evict"}

func hasPassingDomain(key string) bool {
	domain, _, named := strings.Cut(key, "/")
	return named && slices.ContainsFunc(passingDomains, func(d string) bool { return strings.HasSuffix("."+domain, "."+d) })
}

// isPassingTaint also goes by the time stamp, which controllers set and kubectl does not.
func isPassingTaint(t corev1.Taint) bool {
	return t.TimeAdded != nil || hasPassingDomain(t.Key) || slices.ContainsFunc(passingWords, func(word string) bool { return strings.Contains(t.Key, word) })
}

// handManagers begin the names of the programs through which people label a Node.
var handManagers = []string{"kubectl", "kubeadm", "kubelet", "ha-install", "kubeone", "k9s", "Terraform", "OpenAPI-Generator", "before-first-apply"}

// isPassingLabel also goes by who wrote the label, which the API server records.
func isPassingLabel(n corev1.Node, key string) bool {
	byController := false
	for _, entry := range n.ManagedFields {
		var owned struct {
			Metadata struct {
				Labels map[string]json.RawMessage `json:"f:labels"`
			} `json:"f:metadata"`
		}
		if text, err := json.Marshal(entry.FieldsV1); err != nil || json.Unmarshal(text, &owned) != nil || owned.Metadata.Labels["f:"+key] == nil {
			continue
		}
		if slices.ContainsFunc(handManagers, func(name string) bool { return strings.HasPrefix(entry.Manager, name) }) {
			return false
		}
		byController = true
	}
	return byController || hasPassingDomain(key)
}

// passingNotes names the labels and taints that the inventory does without.
func passingNotes(nodes []corev1.Node) []string {
	found := map[string]bool{}
	for _, n := range nodes {
		for key := range n.Labels {
			found["label "+key] = found["label "+key] || !setByKubernetes(key) && key != usualTaint.Key && isPassingLabel(n, key)
		}
		for _, t := range n.Spec.Taints {
			found["taint "+t.Key] = found["taint "+t.Key] || !setByKubernetes(t.Key) && isPassingTaint(t)
		}
	}
	if maps.DeleteFunc(found, func(_ string, passing bool) bool { return !passing }); len(found) == 0 {
		return nil
	}
	return []string{"the inventory leaves these to the controllers that set them: " + strings.Join(slices.Sorted(maps.Keys(found)), ", ")}
}
