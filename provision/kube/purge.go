package kube

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
)

// NodeLeases is the namespace of the leases that kubelets renew.
const NodeLeases = "kube-node-lease"

// PurgeNodes deletes the Nodes of lost hosts with their pods, leases, CSINodes and
// VolumeAttachments. Pods are then rescheduled at once, and a new host with an old name
// inherits nothing. It cordons all Nodes first, because they may still look Ready and
// attract the new pods. DaemonSets ignore cordons, so it deletes pods again at the end.
// told receives the name of each deleted Node.
func (c *Client) PurgeNodes(ctx context.Context, names []string, by string, told func(name string)) error {
	for _, name := range names {
		if err := c.Cordon(ctx, name, by); err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("node %s: %w", name, err)
		}
	}
	for _, name := range names {
		if err := c.purgeNode(ctx, name); err != nil {
			return fmt.Errorf("node %s: %w", name, err)
		}
		told(name)
	}
	for _, name := range names {
		if err := c.purgePods(ctx, name); err != nil {
			return fmt.Errorf("pods of node %s: %w", name, err)
		}
	}
	return nil
}

// purgePods force-deletes the pods bound to a Node.
func (c *Client) purgePods(ctx context.Context, node string) error {
	bound, err := c.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("spec.nodeName", node).String()})
	if err != nil {
		return err
	}
	now := int64(0) // no kubelet is left to end them
	for _, p := range bound.Items {
		err := c.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{GracePeriodSeconds: &now})
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// purgeNode deletes the Node last, so that a rerun can detect an interrupted cleanup.
func (c *Client) purgeNode(ctx context.Context, name string) error {
	if err := c.purgePods(ctx, name); err != nil {
		return err
	}
	if err := c.CoordinationV1().Leases(NodeLeases).Delete(ctx, name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	if err := c.StorageV1().CSINodes().Delete(ctx, name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	if err := c.purgeAttachments(ctx, name); err != nil {
		return err
	}
	return c.DeleteNode(ctx, name)
}

// purgeAttachments deletes a Node's VolumeAttachments. The CSI attacher then detaches the
// volumes and removes its finalizer.
func (c *Client) purgeAttachments(ctx context.Context, node string) error {
	attached, err := c.StorageV1().VolumeAttachments().List(ctx, metav1.ListOptions{}) // there is no field selector for the Node
	if err != nil {
		return err
	}
	for _, a := range attached.Items {
		if a.Spec.NodeName != node {
			continue
		}
		if err := c.StorageV1().VolumeAttachments().Delete(ctx, a.Name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// NodesWithUIDs returns the Nodes that still have the UIDs in then, a map from name to UID. A
// new host with an old name has another UID.
func (c *Client) NodesWithUIDs(ctx context.Context, then map[string]string) ([]string, error) {
	list, err := c.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	var same []string
	for _, n := range list.Items {
		if uid, was := then[n.Name]; was && uid == string(n.UID) {
			same = append(same, n.Name)
		}
	}
	return same, nil
}

// DeleteLeaderLeases deletes the leader leases of controller-manager and scheduler, so that the
// next instances need not wait for them to expire. No instance may be running.
func (c *Client) DeleteLeaderLeases(ctx context.Context) error {
	for _, component := range electing {
		err := c.CoordinationV1().Leases(metav1.NamespaceSystem).Delete(ctx, component, metav1.DeleteOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return fmt.Errorf("lease of %s: %w", component, err)
		}
	}
	return nil
}
