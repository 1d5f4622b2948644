package gate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// perNode is the time allowed for replacing one pod.
const perNode = 30 * time.Second

// RolloutTimeout bounds a rollout on the session's nodes.
func RolloutTimeout(s *session.Session) time.Duration {
	return timing.RestartTimeout + time.Duration(len(s.Cluster.Nodes()))*perNode
}

// RolledOut waits until a DaemonSet has a ready, current pod on its nodes, and names those that lack
// one. It ignores the excepted nodes, the workers that are left out, and unlisted Nodes that are not
// ready. A DaemonSet that does not exist passes.
//
// Ignored nodes can use up the rollout's maxUnavailable, and the controller then waits for them for
// good. The check takes its place in that case, and deletes old pods one at a time.
func RolledOut(s *session.Session, namespace, name string, except ...string) phase.Check {
	return phase.Check{Name: name + " to roll out", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		set, err := client.AppsV1().DaemonSets(namespace).Get(ctx, name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err), err == nil && complete(set):
			return nil
		case err != nil:
			return err
		}
		nodes, err := unlisted.Read(ctx, client, s.Cluster)
		if err != nil {
			return err
		}
		pods, err := client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(set.Spec.Selector)})
		if err != nil {
			return err
		}
		dead := nodes.Where(func(n unlisted.Node) bool { return !n.Ready }).Names()
		r := judge(set, pods.Items, inventory.HostNames(s.Cluster.Nodes()), slices.Concat(except, dead, slices.Collect(maps.Keys(s.LeftOut()))))
		if len(r.waiting) == 0 {
			return nil
		}
		if r.replace != nil {
			err = phase.Nudge(ctx, func(ctx context.Context) error {
				phase.Say(ctx, fmt.Sprintf("replacing the pod on %s, because the rollout would wait for a node that is left out or dead", r.replace.Spec.NodeName))
				return client.CoreV1().Pods(namespace).Delete(ctx, r.replace.Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(r.replace.UID))})
			})
		}
		return errors.Join(errors.New("DaemonSet "+name+" waits for "+strings.Join(r.waiting, ", ")), err)
	})}
}

func complete(set *appsv1.DaemonSet) bool {
	s := set.Status
	return s.ObservedGeneration >= set.Generation && min(s.UpdatedNumberScheduled, s.NumberAvailable) >= s.DesiredNumberScheduled
}

// rollout is the state of a DaemonSet whose status is not complete.
type rollout struct {
	waiting []string    // what it waits for: "w-1 (pending)"
	replace *corev1.Pod // an old pod that the controller will not replace
}

// generationLabel is the pod's counterpart of appsv1.DeprecatedTemplateGeneration. The controller
// still sets and compares both.
const generationLabel = "pod-template-generation"

func judge(set *appsv1.DaemonSet, pods []corev1.Pod, listed, ignored []string) (r rollout) {
	if set.Status.ObservedGeneration < set.Generation {
		return rollout{waiting: []string{"its controller to see the change"}}
	}
	byNode := map[string][]*corev1.Pod{}
	for i := range pods {
		byNode[nodeOf(&pods[i])] = append(byNode[nodeOf(&pods[i])], &pods[i])
	}
	current := func(p *corev1.Pod) bool {
		return p.Labels[generationLabel] == set.Annotations[appsv1.DeprecatedTemplateGeneration] ||
			// Pods of an equal template survive a rollback, so they may be all that the status counts.
			set.Status.UpdatedNumberScheduled >= set.Status.DesiredNumberScheduled
	}
	var old []*corev1.Pod
	holding := 0 // ignored nodes that count against the rollout's limit
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		unready := slices.IndexFunc(byNode[node], func(p *corev1.Pod) bool { return !workload.Ready(p) })
		switch {
		case slices.Contains(ignored, node):
			if unready >= 0 {
				holding++
			}
		case unready >= 0:
			r.waiting = append(r.waiting, node+" ("+cmp.Or(kube.PodTrouble(byNode[node][unready]), "terminating")+")")
		case !slices.ContainsFunc(byNode[node], current):
			old = append(old, byNode[node][0])
		}
	}
	if int(set.Status.DesiredNumberScheduled) > len(byNode) {
		bare := slices.DeleteFunc(slices.Clone(listed), func(node string) bool { return byNode[node] != nil })
		if lacking := slices.DeleteFunc(slices.Clone(bare), func(node string) bool { return slices.Contains(ignored, node) }); len(lacking) > 0 || len(bare) == 0 {
			r.waiting = append(r.waiting, cmp.Or(strings.Join(lacking, ", "), "a Node that the inventory lacks")+" (no pod)")
		}
	}
	if len(r.waiting) == 0 && len(old) > 0 && holding >= atOnce(set) && set.Spec.UpdateStrategy.Type != appsv1.OnDeleteDaemonSetStrategyType {
		r.replace = old[0]
	}
	for _, p := range old {
		r.waiting = append(r.waiting, p.Spec.NodeName+" (old pod)")
	}
	return r
}

// nodeOf also knows the node of a pod that is not scheduled yet.
func nodeOf(p *corev1.Pod) string {
	if a := p.Spec.Affinity; p.Spec.NodeName == "" && a != nil && a.NodeAffinity != nil && a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution != nil {
		for _, term := range a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
			if len(term.MatchFields) > 0 && len(term.MatchFields[0].Values) == 1 {
				return term.MatchFields[0].Values[0]
			}
		}
	}
	return p.Spec.NodeName
}

// atOnce returns on how many nodes the controller replaces pods at a time.
func atOnce(set *appsv1.DaemonSet) int {
	most := 1
	if u := set.Spec.UpdateStrategy.RollingUpdate; u != nil {
		for _, limit := range []*intstr.IntOrString{u.MaxSurge, u.MaxUnavailable} {
			n, _ := intstr.GetScaledValueFromIntOrPercent(limit, int(set.Status.DesiredNumberScheduled), true) // 0 if unset
			most = max(most, n)
		}
	}
	return most
}
