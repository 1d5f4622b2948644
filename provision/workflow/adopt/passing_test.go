package adopt

import (
	"encoding/json"
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestPassingLabelsAndTaintsAreNotPinned(t *testing.T) {
	var n corev1.Node
	if err := json.Unmarshal([]byte(`{
	"metadata": {
		"labels": {"rack": "r1", "old": "1", "nvidia.com/gpu.count": "4", "karpenter.sh/initialized": "true", "kubernetes.io/os": "linux"},
		"managedFields": [
			{"manager": "kubectl-label", "fieldsV1": {"f:metadata": {"f:labels": {"f:rack": {}}}}},
			{"manager": "nfd-master", "fieldsV1": {"f:metadata": {"f:labels": {"f:nvidia.com/gpu.count": {}}}}}]},
	"spec": {"taints": [
		{"key": "nvidia.com/gpu", "effect": "NoSchedule"},
		{"key": "ToBeDeletedByClusterAutoscaler", "value": "1700000000", "effect": "NoSchedule"},
		{"key": "node.cilium.io/agent-not-ready", "effect": "NoSchedule"},
		{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"},
		{"key": "example.com/checking", "effect": "NoExecute", "timeAdded": "2026-01-01T00:00:00Z"}]}}`), &n); err != nil {
		t.Fatal(err)
	}
	ih := draftHost(n)
	if got, want := fmt.Sprint(ih.Labels, ih.Taints), "map[old:1 rack:r1] [{nvidia.com/gpu  NoSchedule}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	const want = "[the inventory leaves these to the controllers that set them: label karpenter.sh/initialized, label nvidia.com/gpu.count, " +
		"taint ToBeDeletedByClusterAutoscaler, taint example.com/checking, taint node.cilium.io/agent-not-ready]"
	if got := fmt.Sprint(passingNotes([]corev1.Node{n})); got != want {
		t.Errorf("got %s", got)
	}
}
