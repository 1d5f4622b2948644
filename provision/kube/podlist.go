package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ha-install/ha-install/provision/base/parallel"
)

// ScheduledPods is the field selector for the pods that have a Node.
const ScheduledPods = "spec.nodeName!="

// PodsOn is the field selector for the pods of one Node.
func PodsOn(node string) string { return "spec.nodeName=" + node }

// PodScope is the pods of a namespace that match a label selector. Either may be "", which selects all.
type PodScope struct{ Namespace, Labels string }

const (
	requestsAtOnce = 32
	// mostScopes covers the 110 pods of one Node. More scopes mean work on the whole cluster, and then the
	// pages of one list are far fewer requests.
	mostScopes = 128
)

// PodsIn returns, once each, the pods of the scopes that match a field selector. It may return others, too.
func PodsIn(ctx context.Context, client kubernetes.Interface, scopes []PodScope, fields string) ([]corev1.Pod, error) {
	lists, err := parallel.Try(requestsAtOnce, fewest(scopes), func(s PodScope) ([]corev1.Pod, error) {
		list, err := client.CoreV1().Pods(s.Namespace).List(ctx, metav1.ListOptions{LabelSelector: s.Labels, FieldSelector: fields})
		if err != nil {
			return nil, fmt.Errorf("listing the pods of namespace %s: %w", cmp.Or(s.Namespace, "*"), err)
		}
		return list.Items, nil
	})
	if err != nil {
		return nil, err
	}
	seen := map[[2]string]bool{} // selectors may overlap
	return slices.DeleteFunc(slices.Concat(lists...), func(p corev1.Pod) bool {
		name := [2]string{p.Namespace, p.Name}
		again := seen[name]
		seen[name] = true
		return again
	}), nil
}

// fewest drops the scopes that another one includes.
func fewest(scopes []PodScope) (kept []PodScope) {
	sorted := slices.SortedFunc(slices.Values(scopes), func(a, b PodScope) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Labels, b.Labels))
	})
	for _, s := range slices.Compact(sorted) {
		if n := len(kept); n == 0 || kept[n-1] != (PodScope{Namespace: s.Namespace}) {
			kept = append(kept, s)
		}
	}
	if len(kept) > mostScopes {
		return []PodScope{{}}
	}
	return kept
}
