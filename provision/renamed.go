package provision

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

// refuseRenamed rejects a running node that has a new name in the inventory. apply would
// mistake such a worker for a failed join, and reset it undrained.
func (a *apply) refuseRenamed(ctx context.Context, client *kube.Client) error {
	nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	running, _ := a.divide(a.Cluster.Nodes())
	for _, ih := range running {
		if slices.ContainsFunc(nodes.Items, func(n corev1.Node) bool { return n.Name == ih.Name }) {
			continue
		}
		address := corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: ih.IP().String()}
		for _, n := range nodes.Items {
			// A restore may bring back the dead Node of an earlier host with this address.
			if (ih.HasHostname(n.Name) || kube.NodeState(&n) == "Ready") && slices.Contains(n.Status.Addresses, address) {
				return phase.Final(&ConflictError{
					What: fmt.Sprintf("%s is in the cluster as %s", ih.Name, n.Name),
					Why:  "Kubernetes cannot rename a Node",
					Run:  fmt.Sprintf("write name: %s again; to rename it, then run ha-install remove INVENTORY %[1]s, change the name, and apply", n.Name),
				})
			}
		}
	}
	return nil
}
