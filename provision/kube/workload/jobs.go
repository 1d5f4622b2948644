package workload

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/ha-install/ha-install/provision/kube"
)

// JobsThatWouldFail returns the Jobs, as "NAMESPACE/NAME", that have no retry left once these pods are evicted.
func JobsThatWouldFail(ctx context.Context, client *kube.Client, pods []corev1.Pod) (names []string, _ error) {
	byJob := map[string][]corev1.Pod{}
	for _, p := range pods {
		if ref := metav1.GetControllerOf(&p); ref != nil && ref.Kind == "Job" && ref.APIVersion == "batch/v1" && p.DeletionTimestamp == nil {
			byJob[p.Namespace+"/"+ref.Name] = append(byJob[p.Namespace+"/"+ref.Name], p)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byJob)) {
		namespace, name, _ := strings.Cut(key, "/")
		job, err := client.BatchV1().Jobs(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			return nil, err
		}
		if err == nil && failsWithout(job, byJob[key]) {
			names = append(names, key)
		}
	}
	return names, nil
}

// failsWithout follows the Job controller, which counts an evicted pod as failed unless a rule for the
// condition DisruptionTarget says otherwise.
func failsWithout(job *batchv1.Job, evicted []corev1.Pod) bool {
	for _, rule := range ptr.Deref(job.Spec.PodFailurePolicy, batchv1.PodFailurePolicy{}).Rules {
		if slices.ContainsFunc(rule.OnPodConditions, func(c batchv1.PodFailurePolicyOnPodConditionsPattern) bool { return c.Type == corev1.DisruptionTarget }) {
			if rule.Action == batchv1.PodFailurePolicyActionCount {
				break
			}
			return rule.Action != batchv1.PodFailurePolicyActionIgnore
		}
	}
	lastOfIndex := func(p corev1.Pod) bool {
		failures, _ := strconv.Atoi(p.Annotations[batchv1.JobIndexFailureCountAnnotation]) // none at first
		return job.Spec.BackoffLimitPerIndex != nil && failures >= int(*job.Spec.BackoffLimitPerIndex)
	}
	limit := job.Spec.BackoffLimit
	return slices.ContainsFunc(evicted, lastOfIndex) || limit != nil && int(job.Status.Failed)+len(evicted) > int(*limit)
}
