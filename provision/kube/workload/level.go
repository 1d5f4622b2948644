package workload

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
)

// requestsAtOnce bounds the requests of one survey.
const requestsAtOnce = 32

// Level is how many ready pods a controller had. It is stored in the cluster.
type Level struct {
	Controller
	Ready int `json:"ready"`
}

// Measure returns the levels of the pods' controllers. It omits those without a ready pod.
func Measure(ctx context.Context, client *kube.Client, pods []corev1.Pod) ([]Level, error) {
	scheduled, err := scheduledPods(ctx, client, controllersOf(pods))
	return levelsOf(pods, byController(scheduled)), err
}

// MeasureNodes is Measure for the pods that a drain would evict from each Node, by its name. One list serves all.
func MeasureNodes(ctx context.Context, client *kube.Client) (map[string][]Level, error) {
	scheduled, err := kube.PodsIn(ctx, client, []kube.PodScope{{}}, kube.ScheduledPods)
	if err != nil {
		return nil, err
	}
	evicted := map[string][]corev1.Pod{}
	for _, p := range scheduled {
		if !ended(&p) && !staysOnItsNode(&p) {
			evicted[p.Spec.NodeName] = append(evicted[p.Spec.NodeName], p)
		}
	}
	owned, levels := byController(scheduled), map[string][]Level{}
	for node, pods := range evicted {
		levels[node] = levelsOf(pods, owned)
	}
	return levels, nil
}

// staysOnItsNode reports whether a pod is static, or of a DaemonSet.
func staysOnItsNode(p *corev1.Pod) bool {
	_, static := p.Annotations[corev1.MirrorPodAnnotationKey]
	owner := metav1.GetControllerOf(p)
	return static || owner != nil && owner.Kind == "DaemonSet"
}

// controllersOf returns a level of zero for each controller of the pods.
func controllersOf(pods []corev1.Pod) (levels []Level) {
	for i := range pods {
		if c, ok := ControllerOf(&pods[i]); ok {
			levels = append(levels, Level{Controller: c})
		}
	}
	return Merge(levels)
}

func levelsOf(pods []corev1.Pod, owned map[Controller][]corev1.Pod) []Level {
	levels := controllersOf(pods)
	for i := range levels {
		levels[i].Ready = countReady(owned[levels[i].Controller])
	}
	return slices.DeleteFunc(levels, func(l Level) bool { return l.Ready == 0 })
}

// Merge returns the highest level of each controller, sorted. The result is never nil.
func Merge(lists ...[]Level) []Level {
	highest := map[Controller]int{}
	for _, l := range slices.Concat(lists...) {
		highest[l.Controller] = max(highest[l.Controller], l.Ready)
	}
	merged := make([]Level, 0, len(highest))
	for c, ready := range highest {
		merged = append(merged, Level{c, ready})
	}
	slices.SortFunc(merged, func(a, b Level) int { return strings.Compare(a.String(), b.String()) })
	return merged
}

// scheduledPods returns the pods in the levels' namespaces that have a Node. No others can be ready.
func scheduledPods(ctx context.Context, client *kube.Client, levels []Level) ([]corev1.Pod, error) {
	scopes := make([]kube.PodScope, len(levels))
	for i, l := range levels {
		scopes[i].Namespace = l.Namespace
	}
	return kube.PodsIn(ctx, client, scopes, kube.ScheduledPods)
}

// byController groups the pods that have not ended. We count pods, because a controller's status lags,
// and custom ones have no common field for it.
func byController(pods []corev1.Pod) map[Controller][]corev1.Pod {
	owned := map[Controller][]corev1.Pod{}
	for _, p := range pods {
		if c, ok := ControllerOf(&p); ok && !ended(&p) {
			owned[c] = append(owned[c], p)
		}
	}
	return owned
}

func ended(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded
}

func countReady(pods []corev1.Pod) (n int) {
	for i := range pods {
		if Ready(&pods[i]) {
			n++
		}
	}
	return n
}

// Ready reports whether a pod is ready, and is not terminating.
func Ready(p *corev1.Pod) bool {
	return p.DeletionTimestamp == nil && kube.PodIsReady(p)
}
