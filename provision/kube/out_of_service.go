package kube

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/ha-install/ha-install/provision/base/parallel"
)

// outOfService tells Kubernetes that a Node's host is off. It then replaces the Node's pods and detaches their volumes
// without the kubelet. The value tells our taint from somebody else's.
var outOfService = corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: "ha-install", Effect: corev1.TaintEffectNoExecute}

func isOutOfService(t corev1.Taint) bool { return t.MatchTaint(&outOfService) }

func isOurOutOfService(t corev1.Taint) bool {
	return isOutOfService(t) && t.Value == outOfService.Value
}

// IsOutOfService reports whether a Node has the taint out-of-service, whoever has set it.
func IsOutOfService(n *corev1.Node) bool { return slices.ContainsFunc(n.Spec.Taints, isOutOfService) }

// HasOurOutOfService reports whether a Node has the taint of TaintOutOfService.
func HasOurOutOfService(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, isOurOutOfService)
}

// TaintOutOfService requires proof that the host is off: on a running host, a volume would get a second writer.
// Somebody else's taint stays theirs. A missing Node is success.
func (c *Client) TaintOutOfService(ctx context.Context, node string) error {
	return c.changeTaints(ctx, node, func(taints []corev1.Taint) []corev1.Taint {
		if slices.ContainsFunc(taints, isOutOfService) {
			return taints
		}
		return append(taints, outOfService)
	})
}

// LiftOutOfService undoes TaintOutOfService.
func (c *Client) LiftOutOfService(ctx context.Context, node string) error {
	return c.changeTaints(ctx, node, func(taints []corev1.Taint) []corev1.Taint { return slices.DeleteFunc(taints, isOurOutOfService) })
}

// changeTaints writes a Node if change adds or removes a taint.
func (c *Client) changeTaints(ctx context.Context, node string, change func([]corev1.Taint) []corev1.Taint) error {
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		n, err := c.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
		if err != nil {
			return err
		}
		had := len(n.Spec.Taints)
		n.Spec.Taints = change(n.Spec.Taints)
		if len(n.Spec.Taints) == had {
			return nil
		}
		_, err = c.CoreV1().Nodes().Update(ctx, n, metav1.UpdateOptions{FieldManager: fieldManager})
		return err
	})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// HeldBy names the pods and volumes that have yet to leave a Node that is out of service.
func (c *Client) HeldBy(ctx context.Context, node string) (held []string, _ error) {
	pods, err := PodsIn(ctx, c, []PodScope{{}}, PodsOn(node))
	if err != nil {
		return nil, err
	}
	for _, p := range pods {
		if leavesOutOfService(&p) {
			held = append(held, "pod "+p.Namespace+"/"+p.Name)
		}
	}
	attachments, err := c.StorageV1().VolumeAttachments().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing the VolumeAttachments: %w", err)
	}
	for _, a := range attachments.Items {
		if a.Spec.NodeName == node {
			held = append(held, "VolumeAttachment "+a.Name)
		}
	}
	return held, nil
}

// leavesOutOfService reports whether the taint has yet to move a pod to another Node.
func leavesOutOfService(p *corev1.Pod) bool {
	owner := metav1.GetControllerOf(p)
	_, static := p.Annotations[corev1.MirrorPodAnnotationKey]
	switch {
	case static, owner != nil && owner.Kind == "DaemonSet":
		return false
	case p.DeletionTimestamp != nil:
		return awaitsKubelet(p)
	}
	return !slices.ContainsFunc(p.Spec.Tolerations, func(t corev1.Toleration) bool {
		effect := t.Effect == "" || t.Effect == outOfService.Effect
		key := t.Key == "" || t.Key == outOfService.Key
		return effect && key && (t.Operator == corev1.TolerationOpExists || t.Value == outOfService.Value)
	})
}

// awaitsKubelet reports whether a pod is being deleted, and more than its finalizers keeps it.
func awaitsKubelet(p *corev1.Pod) bool {
	forced := p.DeletionGracePeriodSeconds != nil && *p.DeletionGracePeriodSeconds == 0
	return p.DeletionTimestamp != nil && !forced
}

// FinishDeletions ends the terminating pods of a Node that is out of service. The controller manager does the same,
// but only every 20 s, and a StatefulSet waits for it.
func (c *Client) FinishDeletions(ctx context.Context, node string) error {
	pods, err := PodsIn(ctx, c, []PodScope{{}}, PodsOn(node))
	if err != nil {
		return err
	}
	pods = slices.DeleteFunc(pods, func(p corev1.Pod) bool { return !awaitsKubelet(&p) })
	return parallel.Each(requestsAtOnce, pods, func(p corev1.Pod) error {
		// A StatefulSet's next pod has the same name.
		now := metav1.DeleteOptions{GracePeriodSeconds: new(int64(0)), Preconditions: &metav1.Preconditions{UID: &p.UID}}
		err := c.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, now)
		if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
			return nil
		}
		return err
	})
}
