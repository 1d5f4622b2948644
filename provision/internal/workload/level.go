package workload

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/internal/podstate"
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
	var levels []Level
	for i := range pods {
		if c, ok := ControllerOf(&pods[i]); ok {
			levels = append(levels, Level{Controller: c})
		}
	}
	levels = Merge(levels)
	owned, err := podsOf(ctx, client, levels)
	for i := range levels {
		levels[i].Ready = countReady(owned[levels[i].Controller])
	}
	return slices.DeleteFunc(levels, func(l Level) bool { return l.Ready == 0 }), err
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

// podsOf lists each namespace of the levels once, and returns the pods that have not ended. We count
// pods, because a controller's status lags, and custom ones have no common field for it.
func podsOf(ctx context.Context, client *kube.Client, levels []Level) (map[Controller][]corev1.Pod, error) {
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(requestsAtOnce)
	owned, asked := map[Controller][]corev1.Pod{}, map[string]bool{}
	for _, l := range levels {
		if asked[l.Namespace] {
			continue
		}
		asked[l.Namespace] = true
		group.Go(func() error {
			list, err := client.CoreV1().Pods(l.Namespace).List(ctx, metav1.ListOptions{})
			if err != nil {
				return fmt.Errorf("listing the pods of namespace %s: %w", l.Namespace, err)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, p := range list.Items {
				if c, ok := ControllerOf(&p); ok && p.Status.Phase != corev1.PodFailed && p.Status.Phase != corev1.PodSucceeded {
					owned[c] = append(owned[c], p)
				}
			}
			return nil
		})
	}
	return owned, group.Wait()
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
	return p.DeletionTimestamp == nil && podstate.IsReady(p)
}
