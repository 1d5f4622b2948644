// Package unlisted finds the Nodes that the inventory lacks. No verb can reach their hosts, so each
// verb that would cut them off refuses with the same error.
package unlisted

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/kube"
)

// Node is a Node that the inventory lacks.
type Node struct {
	Name    string
	Address string // its internal IP; "" if it reports none
	Kubelet string // its kubelet's version, such as "v1.37.3"
	Master  bool
	Ready   bool
}

// Nodes are sorted by name.
type Nodes []Node

// Read asks the API, in one request. c must be the whole inventory, not that of a narrowed session.
func Read(ctx context.Context, client kubernetes.Interface, c *inventory.Cluster) (Nodes, error) {
	list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("looking for Nodes that the inventory lacks: %w", err)
	}
	return Among(list.Items, c), nil
}

// Among is Read for Nodes that the caller already has.
func Among(all []corev1.Node, c *inventory.Cluster) (found Nodes) {
	listed := inventory.HostNames(c.Nodes())
	for i := range all {
		n := &all[i]
		if slices.Contains(listed, n.Name) {
			continue
		}
		node := Node{Name: n.Name, Kubelet: n.Status.NodeInfo.KubeletVersion, Master: kube.IsControlPlane(n), Ready: kube.NodeState(n) == "Ready"}
		if at := slices.IndexFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Type == corev1.NodeInternalIP }); at >= 0 {
			node.Address = n.Status.Addresses[at].Address
		}
		found = append(found, node)
	}
	slices.SortFunc(found, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// Where returns the Nodes that match.
func (nodes Nodes) Where(match func(Node) bool) Nodes {
	return slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !match(n) })
}

// Names returns the Nodes' names.
func (nodes Nodes) Names() (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}

// String names each Node with what helps to find its host: "w-3 (192.0.2.7), w-4 (192.0.2.8, not ready)".
func (nodes Nodes) String() string {
	var all []string
	for _, n := range nodes {
		var details []string
		if n.Address != "" {
			details = append(details, n.Address)
		}
		if !n.Ready {
			details = append(details, "not ready")
		}
		if len(details) > 0 {
			n.Name += " (" + strings.Join(details, ", ") + ")"
		}
		all = append(all, n.Name)
	}
	return strings.Join(all, ", ")
}

// Refuse returns a *failure.ConflictError that names the Nodes and the ways out, or nil if there
// are none. why says what the verb would do to them. otherWays are the verb's own, as sentences.
func (nodes Nodes) Refuse(why string, otherWays ...string) error {
	if len(nodes) == 0 {
		return nil
	}
	ways := []string{
		"add them to the inventory, then the same command again",
		"If their hosts are gone for good: kubectl delete node " + strings.Join(nodes.Names(), " "),
	}
	return &failure.ConflictError{
		What: "the cluster has Nodes that the inventory lacks: " + nodes.String(),
		Why:  why,
		Run:  strings.Join(append(ways, otherWays...), ". "),
	}
}
