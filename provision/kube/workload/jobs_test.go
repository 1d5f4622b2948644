package workload

import (
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestWhichJobsFailWithoutTwoPods(t *testing.T) {
	rule := func(action string) string {
		return "podFailurePolicy: {rules: [{action: " + action + ", onPodConditions: [{type: DisruptionTarget}]}]}"
	}
	for text, want := range map[string]bool{
		"spec: {backoffLimit: 1}":                           true,
		"spec: {backoffLimit: 2}":                           false,
		"spec: {backoffLimit: 6}, status: {failed: 5}":      true,
		"spec: {backoffLimit: 99, backoffLimitPerIndex: 0}": true,
		"spec: {backoffLimit: 99, backoffLimitPerIndex: 1}": false,
		"spec: {backoffLimit: 0, " + rule("Ignore") + "}":   false,
		"spec: {backoffLimit: 0, " + rule("Count") + "}":    true,
		"spec: {backoffLimit: 6, " + rule("FailJob") + "}":  true,
	} {
		var job batchv1.Job
		if err := yaml.UnmarshalStrict([]byte("{"+text+"}"), &job); err != nil || failsWithout(&job, make([]corev1.Pod, 2)) != want {
			t.Errorf("%s: want %t; %v", text, want, err)
		}
	}
}
