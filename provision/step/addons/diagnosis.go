package addons

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/kube"
)

// survey is what runs in an addon's namespaces.
type survey struct {
	pods   []corev1.Pod
	owners []unstructured.Unstructured
	events []corev1.Event
}

// diagnosis says why objects are not healthy yet.
type diagnosis struct {
	starting   bool // one of the addon's pods is on its first way up
	restarting bool // one is trying again after a crash
	troubles   []trouble
	event      string // the last one of the first waiting object, or of what it owns
}

// trouble is something that keeps a waiting object from getting its pods.
type trouble struct {
	key           string
	count         int // how often it has happened; 0 for a state
	text, command string
}

// family returns the UIDs of the heads, and of the pods and controllers that they own.
func (s survey) family(heads ...types.UID) map[types.UID]bool {
	members := map[types.UID]bool{}
	for _, uid := range heads {
		members[uid] = true
	}
	join := func(o metav1.Object) {
		if slices.ContainsFunc(o.GetOwnerReferences(), func(owner metav1.OwnerReference) bool { return members[owner.UID] }) {
			members[o.GetUID()] = true
		}
	}
	for before := -1; before != len(members); {
		before = len(members)
		for i := range s.owners {
			join(&s.owners[i])
		}
	}
	for i := range s.pods {
		join(&s.pods[i])
	}
	return members
}

// uidsOf finds the pods and controllers among refs.
func (s survey) uidsOf(refs []ref) (uids []types.UID) {
	for _, o := range s.owners {
		if slices.Contains(refs, ref{o.GroupVersionKind().Group, o.GetKind(), o.GetNamespace(), o.GetName()}) {
			uids = append(uids, o.GetUID())
		}
	}
	for _, p := range s.pods {
		if slices.Contains(refs, ref{"", "Pod", p.Namespace, p.Name}) {
			uids = append(uids, p.UID)
		}
	}
	return uids
}

// diagnose looks for troubles below the waiting objects, and for progress in the whole addon. Without
// waiting objects, the API itself waits for the addon, and troubles anywhere in it count.
func (s survey) diagnose(ours []ref, waiting []*unstructured.Unstructured) (d diagnosis) {
	var heads []types.UID
	for _, o := range waiting {
		heads = append(heads, o.GetUID())
	}
	addon := s.family(append(s.uidsOf(ours), heads...)...)
	unhealthy := addon
	if len(heads) > 0 {
		unhealthy, d.event = s.family(heads...), s.lastEvent(s.family(heads[0]))
	}
	for _, p := range s.pods {
		if !addon[p.UID] || p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed {
			continue
		}
		switch t, restarted := troubleOf(p); {
		case t != nil && unhealthy[p.UID]:
			d.troubles = append(d.troubles, *t)
		case t != nil, serves(p):
		case restarted:
			d.restarting = true
		default:
			d.starting = true
		}
	}
	d.troubles = append(d.troubles, s.refusedPods(unhealthy)...)
	return d
}

// serves reports whether a pod has arrived. A Job's pod is ready while others still wait for its work.
func serves(p corev1.Pod) bool {
	return p.Spec.RestartPolicy != corev1.RestartPolicyNever && p.Spec.RestartPolicy != corev1.RestartPolicyOnFailure && kube.PodIsReady(&p)
}

func troubleOf(p corev1.Pod) (t *trouble, restarted bool) {
	v := kube.JudgePod(&p)
	switch name := fmt.Sprintf("container %s of Pod %s/%s", v.Container, p.Namespace, p.Name); {
	case v.Ended != nil:
		text := fmt.Sprintf("%s is in a crash loop; it last ended with code %d (%s)", name, v.Ended.ExitCode, strings.TrimSuffix(v.Ended.Reason+": "+oneLine(v.Ended.Message), ": "))
		t = &trouble{name, v.Restarts, text, fmt.Sprintf("kubectl -n %s logs %s -c %s", p.Namespace, p.Name, v.Container)}
	case v.Obstacle == kube.NoImage:
		t = &trouble{name, 0, name + " cannot get its image: " + oneLine(v.Message), fmt.Sprintf("kubectl -n %s describe pod %s", p.Namespace, p.Name)}
	}
	return t, v.Restarts > 0
}

// refusedPods finds controllers whose last pod the API server has refused: by a quota, a policy or a webhook.
func (s survey) refusedPods(among map[types.UID]bool) (troubles []trouble) {
	for _, owner := range s.owners {
		var last corev1.Event
		count := 0
		for _, e := range s.events {
			if e.InvolvedObject.UID == owner.GetUID() && e.Reason == "FailedCreate" {
				if count += max(1, int(e.Count)); !timeOf(e).Before(timeOf(last)) {
					last = e
				}
			}
		}
		since := func(p corev1.Pod) bool {
			return metav1.IsControlledBy(&p, &owner) && p.CreationTimestamp.After(timeOf(last))
		}
		if among[owner.GetUID()] && count > 0 && !slices.ContainsFunc(s.pods, since) {
			name := owner.GetKind() + " " + owner.GetNamespace() + "/" + owner.GetName()
			command := fmt.Sprintf("kubectl -n %s describe %s %s", owner.GetNamespace(), strings.ToLower(owner.GetKind()), owner.GetName())
			troubles = append(troubles, trouble{name, count, "the API server refuses the pods of " + name + ": " + oneLine(last.Message), command})
		}
	}
	return troubles
}

// lastEvent describes the last warning about a family, or else its last event.
func (s survey) lastEvent(among map[types.UID]bool) string {
	events := slices.DeleteFunc(slices.Clone(s.events), func(e corev1.Event) bool { return !among[e.InvolvedObject.UID] })
	if len(events) == 0 {
		return ""
	}
	weight := map[string]int{corev1.EventTypeWarning: 1}
	e := slices.MaxFunc(events, func(a, b corev1.Event) int {
		return cmp.Or(weight[a.Type]-weight[b.Type], timeOf(a).Compare(timeOf(b)))
	})
	return fmt.Sprintf("last event of %s %s: %s: %s", e.InvolvedObject.Kind, e.InvolvedObject.Name, e.Reason, oneLine(e.Message))
}

// timeOf returns when an event last happened. The two event APIs keep that in different fields.
func timeOf(e corev1.Event) time.Time {
	if e.Series != nil {
		return e.Series.LastObservedTime.Time
	}
	return slices.MaxFunc([]time.Time{e.LastTimestamp.Time, e.EventTime.Time, e.CreationTimestamp.Time}, time.Time.Compare)
}

func oneLine(text string) string {
	return fmt.Sprintf("%.500s", strings.Join(strings.Fields(text), " "))
}
