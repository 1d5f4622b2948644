package reach

import (
	"context"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// sample is how many objects are looked at, however large the cluster is.
	sample = 20
	// A controller gets stallsAfter to look at an object, and a scheduler with more pods than the sample gets backlogTakes.
	stallsAfter  = 2 * time.Minute
	backlogTakes = 30 * time.Minute
)

// Stalled returns the work that a leader has left untouched for minutes, although it renews its lease, or "".
// Times are those of the cluster, so the clock of this machine does not matter.
func Stalled(ctx context.Context, client *kube.Client, l kube.Leader) (string, error) {
	switch {
	case l.Since.IsZero() || l.Renewed.Sub(l.Since) < stallsAfter:
		return "", nil
	case l.Component == "kube-scheduler":
		return unscheduledPod(ctx, client, l)
	}
	return unseenDeployment(ctx, client, l.Renewed)
}

// unscheduledPod passes over the pods with a condition: a scheduler that finds no Node says so there.
func unscheduledPod(ctx context.Context, client *kube.Client, l kube.Leader) (string, error) {
	list, err := client.CoreV1().Pods("").List(ctx, metav1.ListOptions{
		Limit: sample, FieldSelector: "spec.nodeName=,status.phase=Pending,spec.schedulerName=" + corev1.DefaultSchedulerName,
	})
	if err != nil {
		return "", fmt.Errorf("listing pending pods: %w", err)
	}
	patience := stallsAfter
	if list.Continue != "" {
		patience = backlogTakes
	}
	for _, p := range list.Items {
		if !mayWait(&p) && min(l.Renewed.Sub(lastChange(p.ObjectMeta)), l.Renewed.Sub(l.Since)) > patience {
			return "the pod " + p.Namespace + "/" + p.Name, nil
		}
	}
	return "", nil
}

// mayWait reports whether a scheduler that works could leave the pod as it is. It waits for claims and groups without a word.
func mayWait(p *corev1.Pod) bool {
	claims := slices.ContainsFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil || v.Ephemeral != nil })
	held := claims || len(p.Spec.ResourceClaims)+len(p.Spec.SchedulingGates) > 0 || p.Spec.SchedulingGroup != nil
	return held || len(p.Status.Conditions) > 0 || p.Status.NominatedNodeName != "" || p.DeletionTimestamp != nil
}

func unseenDeployment(ctx context.Context, client *kube.Client, now time.Time) (string, error) {
	list, err := client.AppsV1().Deployments("").List(ctx, metav1.ListOptions{Limit: sample})
	if err != nil {
		return "", fmt.Errorf("listing Deployments: %w", err)
	}
	i := slices.IndexFunc(list.Items, func(d appsv1.Deployment) bool { return isUnseen(&d) && now.Sub(lastChange(d.ObjectMeta)) > stallsAfter })
	if i < 0 {
		return "", nil
	}
	// Scaling leaves no time in the object, so this one may have changed a moment ago.
	if err := timing.Sleep(ctx, time.Second); err != nil {
		return "", err
	}
	before := list.Items[i]
	d, err := client.AppsV1().Deployments(before.Namespace).Get(ctx, before.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return "", nil
	}
	if err != nil || d.ResourceVersion != before.ResourceVersion {
		return "", err
	}
	return "the Deployment " + d.Namespace + "/" + d.Name, nil
}

// isUnseen is false if admission has refused the ReplicaSet. The controller then notes that, but not the generation.
func isUnseen(d *appsv1.Deployment) bool {
	refused := slices.ContainsFunc(d.Status.Conditions, func(c appsv1.DeploymentCondition) bool { return c.Reason == "ReplicaSetCreateError" })
	return d.Generation > d.Status.ObservedGeneration && !refused && d.DeletionTimestamp == nil
}

func lastChange(object metav1.ObjectMeta) time.Time {
	last := object.CreationTimestamp.Time
	for _, entry := range object.ManagedFields {
		if entry.Time != nil && entry.Time.After(last) {
			last = entry.Time.Time
		}
	}
	return last
}
