package kube

import (
	"context"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
)

// CordonedBy is the Node annotation that names our operation that cordoned it, so that we
// never undo someone else's cordon.
const CordonedBy = "ha-install.io/cordoned-by"

// Cordon makes a Node unschedulable and records the operation by ("upgrade"). It leaves an
// already cordoned Node unchanged.
func (c *Client) Cordon(ctx context.Context, node, by string) error {
	return c.CordonNoting(ctx, node, by, nil)
}

// CordonNoting is Cordon, and sets more annotations in the same write, even on a Node that is
// cordoned already.
func (c *Client) CordonNoting(ctx context.Context, node, by string, annotations map[string]string) error {
	nodes := c.CoreV1().Nodes()
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		n, err := nodes.Get(ctx, node, metav1.GetOptions{})
		if err != nil || n.Spec.Unschedulable && len(annotations) == 0 {
			return err
		}
		if n.Annotations == nil {
			n.Annotations = map[string]string{}
		}
		maps.Copy(n.Annotations, annotations)
		if !n.Spec.Unschedulable {
			n.Spec.Unschedulable, n.Annotations[CordonedBy] = true, by
		}
		_, err = nodes.Update(ctx, n, metav1.UpdateOptions{FieldManager: fieldManager})
		return err
	})
}

// Uncordon undoes a Cordon by the same operation, and no other.
func (c *Client) Uncordon(ctx context.Context, node, by string) (changed bool, err error) {
	nodes := c.CoreV1().Nodes()
	err = retry.RetryOnConflict(retry.DefaultRetry, func() error {
		n, err := nodes.Get(ctx, node, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if noted, ours := n.Annotations[CordonedBy]; !ours || noted != by {
			return nil
		}
		delete(n.Annotations, CordonedBy)
		n.Spec.Unschedulable = false
		_, err = nodes.Update(ctx, n, metav1.UpdateOptions{FieldManager: fieldManager})
		changed = err == nil
		return err
	})
	return changed, err
}

// Cordoned reports whether a Node is unschedulable, and which of our operations cordoned
// it ("" for none). After a manual uncordon, by remains set until Uncordon.
func (c *Client) Cordoned(ctx context.Context, node string) (by string, unschedulable bool, err error) {
	n, err := c.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil {
		return "", false, err
	}
	return n.Annotations[CordonedBy], n.Spec.Unschedulable, nil
}
