package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// PodsByNode returns one pod of kube-system with these labels for each node
// that has any: a ready one if possible, else one that says why it ended.
func (c *Client) PodsByNode(ctx context.Context, labelled labels.Set) (map[string]*corev1.Pod, error) {
	list, err := c.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: labelled.String()})
	if err != nil {
		return nil, err
	}
	pods := map[string]*corev1.Pod{}
	for _, p := range list.Items {
		if p.DeletionTimestamp != nil || p.Spec.NodeName == "" || p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded {
			continue
		}
		if other := pods[p.Spec.NodeName]; other == nil || podState(&p) == podReady || podState(other) != podReady && JudgePod(&p).Output != "" {
			pods[p.Spec.NodeName] = &p
		}
	}
	return pods, nil
}

// PodTrouble says why a pod is not ready, with its last output; "" when it is ready.
func PodTrouble(p *corev1.Pod) string { return JudgePod(p).Trouble() }

// troubles describes pods of one namespace that are not ready, each with its
// node and its last warning.
func (c *Client) troubles(ctx context.Context, pods []*corev1.Pod) []string {
	if len(pods) == 0 {
		return nil
	}
	warnings := c.lastWarnings(ctx, pods[0].Namespace, "Pod")
	var lines []string
	for _, p := range pods {
		lines = append(lines, fmt.Sprintf("%s (%s%s)", cmp.Or(p.Spec.NodeName, p.Name), PodTrouble(p), warnings[p.Name]))
	}
	return lines
}

// lastWarnings returns a clause with the last warning of each object of a kind, by its name.
func (c *Client) lastWarnings(ctx context.Context, namespace, kind string) map[string]string {
	warnings := map[string]string{}
	// The objects' states are worth telling even when their events cannot be read.
	if list, err := c.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{FieldSelector: "involvedObject.kind=" + kind + ",type=Warning"}); err == nil {
		slices.SortStableFunc(list.Items, func(a, b corev1.Event) int { return eventTime(a).Compare(eventTime(b)) })
		for _, e := range list.Items {
			warnings[e.InvolvedObject.Name] = "; last event: " + strings.Join(strings.Fields(e.Message), " ")
		}
	}
	return warnings
}

func eventTime(e corev1.Event) time.Time {
	if e.LastTimestamp.IsZero() {
		return e.EventTime.Time
	}
	return e.LastTimestamp.Time
}

// DaemonsReady checks that a DaemonSet of kube-system has a ready pod with its
// current image on each named node. Other nodes may be down. A DaemonSet that
// does not exist passes.
func (c *Client) DaemonsReady(ctx context.Context, name string, nodes []string) error {
	set, err := c.AppsV1().DaemonSets(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	list, err := c.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(set.Spec.Selector)})
	if err != nil {
		return err
	}
	var missing []string
	var unready []*corev1.Pod
	for _, node := range nodes {
		i := slices.IndexFunc(list.Items, func(p corev1.Pod) bool {
			return p.Spec.NodeName == node && p.DeletionTimestamp == nil && p.Spec.Containers[0].Image == set.Spec.Template.Spec.Containers[0].Image
		})
		if i < 0 {
			missing = append(missing, node+" (no current pod)")
		} else if podState(&list.Items[i]) != podReady {
			unready = append(unready, &list.Items[i])
		}
	}
	if waiting := append(c.troubles(ctx, unready), missing...); len(waiting) > 0 {
		return errors.New(name + " is not ready on " + strings.Join(waiting, ", "))
	}
	return nil
}
