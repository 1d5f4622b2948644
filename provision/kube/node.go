package kube

import (
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
)

// AddLabelsAndTaints adds labels and taints to a Node and leaves all others alone.
func (c *Client) AddLabelsAndTaints(ctx context.Context, name string, labels map[string]string, taints []corev1.Taint) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		n, err := c.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if !addLabelsAndTaints(n, labels, taints) {
			return nil
		}
		_, err = c.CoreV1().Nodes().Update(ctx, n, metav1.UpdateOptions{FieldManager: fieldManager})
		return err
	})
}

// addLabelsAndTaints adds missing labels and taints, and reports whether it changed the Node.
func addLabelsAndTaints(n *corev1.Node, labels map[string]string, taints []corev1.Taint) bool {
	changed := false
	for key, value := range labels {
		if has, ok := n.Labels[key]; !ok || has != value {
			changed = true
		}
	}
	if n.Labels == nil {
		n.Labels = map[string]string{}
	}
	maps.Copy(n.Labels, labels)
	for _, t := range taints {
		same := func(o corev1.Taint) bool { return o.Key == t.Key && o.Effect == t.Effect }
		i := slices.IndexFunc(n.Spec.Taints, same)
		switch {
		case i < 0:
			n.Spec.Taints, changed = append(n.Spec.Taints, t), true
		case n.Spec.Taints[i].Value != t.Value:
			n.Spec.Taints[i].Value, changed = t.Value, true
		}
	}
	return changed
}

// DeleteNode deletes a Node and its mirror pods, which would delay a new kubelet of that
// name. A missing Node is success. The kubelet must be stopped, or it recreates the mirror
// pods. Volumes and claims that the Node owns stay.
func (c *Client) DeleteNode(ctx context.Context, name string) error {
	if err := c.releaseStorage(ctx, name); err != nil {
		return err
	}
	now := int64(0)
	for _, component := range Components {
		err := c.CoreV1().Pods(metav1.NamespaceSystem).Delete(ctx, component+"-"+name, metav1.DeleteOptions{GracePeriodSeconds: &now})
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	err := c.CoreV1().Nodes().Delete(ctx, name, metav1.DeleteOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
