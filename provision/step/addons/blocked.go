package addons

import (
	"context"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ha-install/ha-install/provision/base/phase"
)

// replaceBlockingPod deletes a pod that keeps a StatefulSet from its corrected template. The controller
// waits for that pod to become ready first (kubernetes#67250).
func (c *cluster) replaceBlockingPod(ctx context.Context, o *unstructured.Unstructured) error {
	var set appsv1.StatefulSet
	if o.GetKind() != "StatefulSet" || o.GroupVersionKind().Group != appsv1.GroupName || runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &set) != nil {
		return nil
	}
	pods, err := c.CoreV1().Pods(set.Namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(set.Spec.Selector)})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(pods.Items, func(p corev1.Pod) bool { return blocks(&p, &set) })
	if i < 0 {
		return nil
	}
	p := pods.Items[i]
	phase.Tell(ctx, "replacing the pod "+p.Namespace+"/"+p.Name+", which cannot start with the former template of its StatefulSet")
	return c.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &p.UID}})
}

func blocks(p *corev1.Pod, set *appsv1.StatefulSet) bool {
	strategy := set.Spec.UpdateStrategy
	if strategy.Type == appsv1.OnDeleteStatefulSetStrategyType || strategy.RollingUpdate != nil && strategy.RollingUpdate.Partition != nil && *strategy.RollingUpdate.Partition > 0 {
		return false // its owner decides which pods follow
	}
	outdated := set.Status.ObservedGeneration == set.Generation && set.Status.UpdateRevision != "" && p.Labels[appsv1.StatefulSetRevisionLabel] != set.Status.UpdateRevision
	return outdated && metav1.IsControlledBy(p, set) && p.DeletionTimestamp == nil &&
		slices.ContainsFunc(slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses), func(s corev1.ContainerStatus) bool {
			return s.State.Waiting != nil && !slices.Contains([]string{"", "ContainerCreating", "PodInitializing"}, s.State.Waiting.Reason)
		})
}
