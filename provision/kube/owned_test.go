package kube

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestReconcileRemovesOnlyWhatItSet(t *testing.T) {
	gpu := corev1.Taint{Key: "gpu", Value: "a", Effect: "NoSchedule"}
	ours := NodeSettings{Labels: map[string]string{"gpu": "a", "bare": ""}, Taints: []corev1.Taint{gpu}}
	for _, r := range []struct {
		name      string
		meanwhile func(*corev1.Node)
		then      NodeSettings
		want      string
	}{
		{"the same settings", nil, ours, "false map[bare: gpu:a] gpu=a:NoSchedule"},
		{"all are dropped", nil, NodeSettings{}, "true map[] "},
		{"another effect", nil, NodeSettings{Taints: []corev1.Taint{{Key: "gpu", Value: "a", Effect: "NoExecute"}}}, "true map[] gpu=a:NoExecute"},
		{"a taint to keep", nil, NodeSettings{KeepTaint: "gpu"}, "true map[] gpu=a:NoSchedule"},
		{"somebody has given them other values", func(n *corev1.Node) { n.Labels["gpu"], n.Spec.Taints[0].Value = "b", "b" }, NodeSettings{}, "true map[gpu:b] gpu=b:NoSchedule"},
		{"somebody has added others", func(n *corev1.Node) {
			n.Labels["rack"], n.Spec.Taints = "", append(n.Spec.Taints, corev1.Taint{Key: "gpu", Value: "a", Effect: "NoExecute"})
		}, NodeSettings{}, "true map[rack:] gpu=a:NoExecute"},
		{"the first record is no change", func(n *corev1.Node) { n.Annotations = nil }, ours, "false map[bare: gpu:a] gpu=a:NoSchedule"},
		{"there is no record", func(n *corev1.Node) { n.Annotations = nil }, NodeSettings{}, "false map[bare: gpu:a] gpu=a:NoSchedule"},
	} {
		n := &corev1.Node{}
		if ours.Reconcile(n); r.meanwhile != nil {
			r.meanwhile(n)
		}
		changed := r.then.Reconcile(n).Changed
		var taints []string
		for _, taint := range n.Spec.Taints {
			taints = append(taints, taint.ToString())
		}
		if got := fmt.Sprintf("%t %v %s", changed, n.Labels, strings.Join(taints, " ")); got != r.want {
			t.Errorf("%s: got %q, want %q", r.name, got, r.want)
		}
		if again := r.then.Reconcile(n); again.Changed || again.Unrecorded {
			t.Errorf("%s: a second call changes the Node", r.name)
		}
	}
}
