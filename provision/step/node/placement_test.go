package node

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestFateOfAPod(t *testing.T) {
	t.Parallel()
	const leaves, unplaced, execute = "has its pods evicted", "can place no new ones", "spec: {taints: [{key: a, effect: NoExecute}]}"
	for name, row := range map[string]struct{ before, after, pod, owner, want string }{
		"a new NoExecute":        {"", execute, "", "ReplicaSet", leaves},
		"an old one":             {execute, execute, "", "ReplicaSet", ""},
		"tolerated":              {"", execute, "tolerations: [{operator: Exists}]", "ReplicaSet", ""},
		"tolerated for a while":  {"", execute, "tolerations: [{key: a, tolerationSeconds: 60}]", "ReplicaSet", leaves},
		"no controller":          {"", execute, "", "", "stops the run"},
		"a static pod":           {"", execute, "", "Node", ""},
		"a DaemonSet":            {"", execute, "", "DaemonSet", "loses its pod"},
		"a new NoSchedule":       {"", "spec: {taints: [{key: a, effect: NoSchedule}]}", "", "StatefulSet", unplaced},
		"a dropped label":        {"metadata: {labels: {a: b}}", "", "nodeSelector: {a: b}", "ReplicaSet", unplaced},
		"a DaemonSet's label":    {"metadata: {labels: {a: b}}", "metadata: {labels: {a: c}}", "nodeSelector: {a: b}", "DaemonSet", "loses its pod"},
		"a label that none uses": {"metadata: {labels: {a: b}}", "", "", "ReplicaSet", ""},
	} {
		r, pod := Relabeling{&corev1.Node{}, &corev1.Node{}}, corev1.Pod{}
		if yaml.Unmarshal([]byte(row.before), r.before) != nil || yaml.Unmarshal([]byte(row.after), r.after) != nil || yaml.Unmarshal([]byte(row.pod), &pod.Spec) != nil {
			t.Fatal(name)
		}
		if got := r.fate(pod, row.owner); !strings.Contains(got, row.want) || row.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}
