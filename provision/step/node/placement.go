package node

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	klog "k8s.io/klog/v2"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
)

// Relabeling is a Node before and after it gets the inventory's labels and taints.
type Relabeling struct{ before, after *corev1.Node }

// RelabelingOf returns what Labels would do to a Node.
func RelabelingOf(c *inventory.Cluster, ih inventory.Host, n *corev1.Node) Relabeling {
	r := Relabeling{n, n.DeepCopy()}
	settingsOf(c, ih).Reconcile(r.after)
	return r
}

// newTaints returns those with the effect that the Node does not have yet.
func (r Relabeling) newTaints(effect corev1.TaintEffect) []corev1.Taint {
	return slices.DeleteFunc(slices.Clone(r.after.Spec.Taints), func(t corev1.Taint) bool {
		return t.Effect != effect || slices.ContainsFunc(r.before.Spec.Taints, func(had corev1.Taint) bool { return had.MatchTaint(&t) && had.Value == t.Value })
	})
}

// Expels reports whether the Node gets a taint for which Kubernetes deletes pods, without regard to their budgets.
func (r Relabeling) Expels() bool { return len(r.newTaints(corev1.TaintEffectNoExecute)) > 0 }

// Deletes reports whether a new taint ends the pod, at once or after its tolerationSeconds.
func (r Relabeling) Deletes(p corev1.Pod) bool {
	return !tolerates(p, r.newTaints(corev1.TaintEffectNoExecute))
}

func tolerates(p corev1.Pod, taints []corev1.Taint) bool {
	return !slices.ContainsFunc(taints, func(taint corev1.Taint) bool {
		return !slices.ContainsFunc(p.Spec.Tolerations, func(t corev1.Toleration) bool {
			return t.TolerationSeconds == nil && t.ToleratesTaint(klog.Logger{}, &taint, false)
		})
	})
}

// fate says what becomes of a pod on the Node, or is "".
func (r Relabeling) fate(p corev1.Pod, owner string) string {
	selects := func(n *corev1.Node) bool {
		fits, _ := nodeaffinity.GetRequiredNodeAffinity(&p).Match(n) // the API server has validated it
		return fits
	}
	unselected := selects(r.before) && !selects(r.after)
	switch {
	case owner == "Node" || p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed:
	case owner == "DaemonSet" && (r.Deletes(p) || unselected):
		return "loses its pod on " + r.before.Name
	case r.Deletes(p) && owner == "":
		return "stops the run, because it would be deleted for good"
	case r.Deletes(p):
		return "has its pods evicted from " + r.before.Name + ", as their disruption budgets allow"
	case owner != "" && (unselected || !tolerates(p, r.newTaints(corev1.TaintEffectNoSchedule))):
		return "keeps its pods on " + r.before.Name + ", but can place no new ones there"
	}
	return ""
}

// explain names controllers rather than pods, whose names would soon make a saved plan stale.
func (r Relabeling) explain(ctx context.Context, client *kube.Client) (changes []phase.Change, _ error) {
	pods, err := client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + r.before.Name})
	if err != nil {
		return nil, err
	}
	for _, p := range pods.Items {
		name, kind := "Pod "+p.Namespace+"/"+p.Name, ""
		if owner := metav1.GetControllerOf(&p); owner != nil {
			name, kind = owner.Kind+" "+p.Namespace+"/"+owner.Name, owner.Kind
			if deployment, is := strings.CutSuffix(owner.Name, "-"+p.Labels["pod-template-hash"]); is && kind == "ReplicaSet" {
				name = "Deployment " + p.Namespace + "/" + deployment
			}
		}
		if text := r.fate(p, kind); text != "" && p.Annotations[corev1.MirrorPodAnnotationKey] == "" {
			changes = append(changes, phase.Change{Kind: phase.ChangeObject, Name: name, Text: text})
		}
	}
	slices.SortFunc(changes, func(a, b phase.Change) int { return strings.Compare(a.Name+a.Text, b.Name+b.Text) })
	return slices.CompactFunc(changes, func(a, b phase.Change) bool { return a.Name+a.Text == b.Name+b.Text }), nil
}
