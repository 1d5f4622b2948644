package kube

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestAddLabelsAndTaints(t *testing.T) {
	noSchedule := corev1.Taint{Key: "dedicated", Value: "db", Effect: corev1.TaintEffectNoSchedule}
	other := corev1.Taint{Key: "node.kubernetes.io/not-ready", Effect: corev1.TaintEffectNoExecute}
	rows := []struct {
		name    string
		node    corev1.Node
		labels  map[string]string
		taints  []corev1.Taint
		changed bool
		want    corev1.Node
	}{
		{"nothing is wanted", corev1.Node{}, nil, nil, false, corev1.Node{}},
		{"a first label", corev1.Node{}, map[string]string{"a": "1"}, nil, true, node(map[string]string{"a": "1"})},
		{"a label with an empty value", node(map[string]string{"b": "2"}), map[string]string{"a": ""}, nil, true, node(map[string]string{"a": "", "b": "2"})},
		{"another value", node(map[string]string{"a": "1"}), map[string]string{"a": "2"}, nil, true, node(map[string]string{"a": "2"})},
		{"all is there, and more", node(map[string]string{"a": "1", "b": "2"}, noSchedule, other), map[string]string{"a": "1"}, []corev1.Taint{noSchedule}, false,
			node(map[string]string{"a": "1", "b": "2"}, noSchedule, other)},
		{"a taint beside others'", node(nil, other), nil, []corev1.Taint{noSchedule}, true, node(nil, other, noSchedule)},
		{"a taint of the same key and effect takes the new value", node(nil, corev1.Taint{Key: "dedicated", Value: "web", Effect: corev1.TaintEffectNoSchedule}), nil,
			[]corev1.Taint{noSchedule}, true, node(nil, noSchedule)},
		{"the same key with another effect is another taint", node(nil, corev1.Taint{Key: "dedicated", Value: "db", Effect: corev1.TaintEffectNoExecute}), nil,
			[]corev1.Taint{noSchedule}, true, node(nil, corev1.Taint{Key: "dedicated", Value: "db", Effect: corev1.TaintEffectNoExecute}, noSchedule)},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			n := row.node.DeepCopy()
			if got := addLabelsAndTaints(n, row.labels, row.taints); got != row.changed {
				t.Errorf("changed %t, wanted %t", got, row.changed)
			}
			if len(n.Labels) == 0 {
				n.Labels = nil
			}
			if diff := cmp.Diff(&row.want, n); diff != "" {
				t.Errorf("node (-want +got):\n%s", diff)
			}
			if addLabelsAndTaints(n, row.labels, row.taints) {
				t.Error("a second time it changed something again")
			}
		})
	}
}

func node(labels map[string]string, taints ...corev1.Taint) corev1.Node {
	return corev1.Node{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: corev1.NodeSpec{Taints: taints}}
}

func TestAddLabelsAndTaintsRetriesOnConflict(t *testing.T) {
	api, client := newAPI(t)
	setNode(api, "w-1", "", nil)
	api.Fail("PUT nodes", 409)
	labels := map[string]string{"rack": "3"}
	if err := client.AddLabelsAndTaints(t.Context(), "w-1", labels, nil); err != nil {
		t.Fatal(err)
	}
	if n, err := client.CoreV1().Nodes().Get(t.Context(), "w-1", metav1.GetOptions{}); err != nil || n.Labels["rack"] != "3" {
		t.Errorf("after: %v, %v", n, err)
	}
}
