package gate

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// pods reads "a=new b=old c=new,unready".
func pods(text string) (all []corev1.Pod) {
	for word := range strings.FieldsSeq(text) {
		node, state, _ := strings.Cut(word, "=")
		p := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{generationLabel: "1"}}, Spec: corev1.PodSpec{NodeName: node}}
		if strings.Contains(state, "new") {
			p.Labels[generationLabel] = "2"
		}
		if !strings.Contains(state, "unready") {
			p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		}
		if strings.Contains(state, "ending") {
			p.DeletionTimestamp = &metav1.Time{}
		}
		all = append(all, p)
	}
	return all
}

func TestJudge(t *testing.T) {
	for name, row := range map[string]struct {
		pods, ignored    string
		atOnce           int32
		waiting, replace string
	}{
		"it names the nodes":                          {pods: "a=new b=old c=new,unready", waiting: "c (pending), b (old pod)"},
		"only a dead node lacks the new pod":          {pods: "a=new b=new c=old,ending", ignored: "c"},
		"only a dead node lacks any pod":              {pods: "a=new b=new", ignored: "c"},
		"a live node lacks its pod":                   {pods: "a=old c=old,ending", ignored: "c", waiting: "b (no pod), a (old pod)"},
		"a dead node holds up the controller":         {pods: "a=old b=old c=old,ending", ignored: "c", waiting: "a (old pod), b (old pod)", replace: "a"},
		"one at a time":                               {pods: "a=new,unready b=old c=old,ending", ignored: "c", waiting: "a (pending), b (old pod)"},
		"the controller may replace two, and goes on": {pods: "a=old b=old c=old,ending", ignored: "c", atOnce: 2, waiting: "a (old pod), b (old pod)"},
		"a node that is left out works":               {pods: "a=old b=old c=new", ignored: "c", waiting: "a (old pod), b (old pod)"},
	} {
		set := &appsv1.DaemonSet{Status: appsv1.DaemonSetStatus{DesiredNumberScheduled: 3}}
		set.Annotations = map[string]string{appsv1.DeprecatedTemplateGeneration: "2"}
		set.Spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateDaemonSet{MaxUnavailable: new(intstr.FromInt32(row.atOnce))}
		r, replace := judge(set, pods(row.pods), []string{"a", "b", "c"}, strings.Fields(row.ignored)), ""
		if r.replace != nil {
			replace = r.replace.Spec.NodeName
		}
		if waiting := strings.Join(r.waiting, ", "); waiting != row.waiting || replace != row.replace {
			t.Errorf("%s: waits for %q and replaces %q", name, waiting, replace)
		}
	}
}
