package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// networkNotReady starts the Ready condition's message when the runtime has no CNI
// configuration (kubelet's runtimeState). With several reasons, the kubelet writes a list
// in brackets instead.
const networkNotReady = "container runtime network not ready:"

// LacksNetwork reports whether a missing pod network is the only reason that a Node is not Ready.
func LacksNetwork(n *corev1.Node) bool {
	for _, cond := range n.Status.Conditions {
		if cond.Type == corev1.NodeReady {
			return cond.Status == corev1.ConditionFalse && strings.HasPrefix(cond.Message, networkNotReady)
		}
	}
	return false
}

// NodeReadyForNetwork is NodeReady for a Node that may still lack its pod network.
func (c *Client) NodeReadyForNetwork(ctx context.Context, node string) error {
	n, err := c.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("node %s: %w", node, err)
	}
	if state := NodeState(n); state != nodeReady && !LacksNetwork(n) {
		return fmt.Errorf("node %s: %s", node, state)
	}
	return nil
}

// NodesReady checks that the named Nodes are there and Ready, or lack only a pod network that they do not need.
func (c *Client) NodesReady(ctx context.Context, names []string, needNetwork bool) error {
	nodes, err := c.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	var bad []error
	for _, name := range names {
		i := slices.IndexFunc(nodes.Items, func(n corev1.Node) bool { return n.Name == name })
		if i < 0 {
			bad = append(bad, fmt.Errorf("node %s: not found", name))
		} else if n := &nodes.Items[i]; NodeState(n) != nodeReady && (needNetwork || !LacksNetwork(n)) {
			bad = append(bad, fmt.Errorf("node %s: %s", name, NodeState(n)))
		}
	}
	return errors.Join(bad...)
}

// NodesWithoutNetwork names the Nodes that lack a pod network, in the API's order.
func (c *Client) NodesWithoutNetwork(ctx context.Context) ([]string, error) {
	nodes, err := c.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	var names []string
	for _, n := range nodes.Items {
		if LacksNetwork(&n) {
			names = append(names, n.Name)
		}
	}
	return names, nil
}

// flannelAnnotation is the annotation that flannel sets once a Node has its pod network. It
// writes the CNI plugin's file right after.
const flannelAnnotation = "flannel.alpha.coreos.com/kube-subnet-manager"

// FlannelRuns checks that flannel has set up the named Nodes. They become Ready earlier,
// and a pod started in between waits 15 s for a retry.
func (c *Client) FlannelRuns(ctx context.Context, names ...string) error {
	nodes, err := c.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	var without []string
	for _, n := range nodes.Items {
		if n.Annotations[flannelAnnotation] == "" && slices.Contains(names, n.Name) {
			without = append(without, n.Name)
		}
	}
	if len(without) > 0 {
		return fmt.Errorf("flannel has not set up the pod network of %s", strings.Join(without, ", "))
	}
	return nil
}
