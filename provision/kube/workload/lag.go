package workload

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
)

// Lag is a controller that has fewer ready pods than before.
type Lag struct {
	Controller
	Ready, Wanted int
	Cause         string // "" if none is known
	outlook
}

func (l Lag) String() string {
	return strings.TrimSuffix(fmt.Sprintf("%s has %d of %d pods ready: %s", l.Controller, l.Ready, l.Wanted, l.Cause), ": ")
}

// outlook says whether waiting can help. The zero value means that it can.
type outlook struct {
	patience time.Duration // a cause that has lasted this long will not pass by itself
	restarts int           // of a container that crashes; 0 for other causes
	running  bool          // that container is making another attempt
}

const (
	// settleWithin covers the scheduler's longest backoff, and a webhook's endpoints that change.
	settleWithin = 20 * time.Second
	// pullWithin covers two more attempts to pull an image.
	pullWithin = time.Minute
)

// surveyEvery is shorter than every patience, so no wait is given up while a controller lags unseen.
const surveyEvery = 15 * time.Second

// Poll finds the controllers that are below their levels, again and again. Most are back at once, so between
// two surveys of all it reads only those that lagged.
type Poll struct {
	Levels []Level

	behind   []Level
	surveyed time.Time
}

// Lagging returns the controllers that are below their levels. It returns none only after a survey of all.
// A controller that was deleted or scaled down meanwhile owes nothing more.
func (p *Poll) Lagging(ctx context.Context, client *kube.Client) ([]Lag, error) {
	if len(p.behind) > 0 && time.Since(p.surveyed) < surveyEvery {
		if lags, err := p.examineBehind(ctx, client); err != nil || len(lags) > 0 {
			return lags, err
		}
	}
	scheduled, err := scheduledPods(ctx, client, p.Levels)
	if err != nil {
		return nil, err
	}
	owned := byController(scheduled)
	p.behind = slices.DeleteFunc(slices.Clone(p.Levels), func(l Level) bool { return countReady(owned[l.Controller]) >= l.Ready })
	p.surveyed = time.Now()
	return p.examineBehind(ctx, client)
}

// examineBehind reads the controllers that lagged and their pods, and forgets those that are back.
func (p *Poll) examineBehind(ctx context.Context, client *kube.Client) ([]Lag, error) {
	type subject struct {
		Level
		object *unstructured.Unstructured
	}
	subjects, err := parallel.Try(requestsAtOnce, p.behind, func(l Level) (subject, error) {
		object, err := l.read(ctx, client)
		return subject{l, object}, err
	})
	if err != nil {
		return nil, err
	}
	subjects = slices.DeleteFunc(subjects, func(s subject) bool { return s.object == nil })
	scopes := make([]kube.PodScope, len(subjects))
	for i, s := range subjects {
		scopes[i] = s.podsIn(s.object)
	}
	pods, err := kube.PodsIn(ctx, client, scopes, "")
	if err != nil {
		return nil, err
	}
	owned := byController(pods)
	lags, err := parallel.Try(requestsAtOnce, subjects, func(s subject) (Lag, error) {
		return examine(ctx, client, s.Level, s.object, owned[s.Controller]), nil
	})
	p.behind = nil
	for i, lag := range lags {
		if lag.Ready < lag.Wanted {
			p.behind = append(p.behind, subjects[i].Level)
		}
	}
	return slices.DeleteFunc(lags, func(l Lag) bool { return l.Ready >= l.Wanted }), err
}

// examine finds out why a controller is below its level.
func examine(ctx context.Context, client *kube.Client, l Level, object *unstructured.Unstructured, pods []corev1.Pod) Lag {
	asks, known := desired(object)
	if !known {
		asks = l.Ready
	}
	lag := Lag{Controller: l.Controller, Ready: countReady(pods), Wanted: min(l.Ready, asks)}
	lag.Cause, lag.outlook = judgePods(pods)
	if starting := lag.Cause != "" && lag.patience == 0; starting || lag.Ready >= lag.Wanted || len(pods) >= asks {
		return lag
	}
	refusal := tryNext(ctx, client, l.Controller, object, pods)
	switch {
	case refusal != nil && refusal.Certain:
		lag.Cause, lag.outlook = "the API server refuses its pods: "+refusal.Message, outlook{patience: settleWithin}
	case lag.Cause != "" && l.Kind == "StatefulSet": // it makes no further pod until this one is ready
	default:
		lag.Cause, lag.outlook = cmp.Or(lastWarning(ctx, client, object), lag.Cause, "it has not created the missing pods"), outlook{}
	}
	return lag
}

// tryNext asks whether the controller could create a pod now. Its events would not do: they outlive
// their cause. No answer counts as no refusal.
func tryNext(ctx context.Context, client *kube.Client, c Controller, object *unstructured.Unstructured, pods []corev1.Pod) (refusal *Refusal) {
	switch {
	case c.builtIn():
		refusal, _ = tryTemplate(ctx, client, object)
	case len(pods) > 0:
		refusal, _ = tryCopy(ctx, client, &pods[0])
	}
	return refusal
}

// judgePods returns the trouble of the most hopeful pod that is not ready, or "" if all are ready.
func judgePods(pods []corev1.Pod) (cause string, o outlook) {
	for i := range pods {
		p := &pods[i]
		if Ready(p) {
			continue
		}
		trouble, its := judgePod(p)
		if cause == "" || its.patience == 0 || its.patience > o.patience {
			cause, o = "pod "+p.Name+" "+trouble, its
		}
		if o.patience == 0 {
			break
		}
	}
	return cause, o
}

func judgePod(p *corev1.Pod) (trouble string, o outlook) {
	if p.DeletionTimestamp != nil {
		return "is terminating", o
	}
	switch v := kube.JudgePod(p); v.Obstacle {
	case kube.AwaitsPlace:
		return "fits on no node: " + v.Message, o
	case kube.Unschedulable:
		return "fits on no node: " + v.Message, outlook{patience: settleWithin}
	case kube.Crashing:
		return fmt.Sprintf("crashes in container %s (%s)", v.Container, v.Trouble()), outlook{patience: settleWithin, restarts: v.Restarts, running: v.Ended == nil}
	case kube.NoImage, kube.Blocked: // a registry may be among the workloads that are moving
		return "cannot start: " + v.Message, outlook{patience: pullWithin}
	default:
		return "is not ready (" + v.Trouble() + ")", o
	}
}

// lastWarning returns the controller's own complaint, or "". A Deployment's events are on its
// ReplicaSet, but it copies a failure into its conditions.
func lastWarning(ctx context.Context, client *kube.Client, object *unstructured.Unstructured) string {
	conditions, _, _ := unstructured.NestedSlice(object.Object, "status", "conditions")
	for _, c := range conditions {
		if c, _ := c.(map[string]any); c["type"] == "ReplicaFailure" && c["status"] == "True" {
			return fmt.Sprintf("its last attempt failed (%v): %v", c["reason"], c["message"])
		}
	}
	events, err := client.CoreV1().Events(object.GetNamespace()).List(ctx, metav1.ListOptions{
		FieldSelector: "type=Warning,involvedObject.uid=" + string(object.GetUID()),
	})
	if err != nil || len(events.Items) == 0 { // the lag is worth telling without its cause
		return ""
	}
	last := slices.MaxFunc(events.Items, func(a, b corev1.Event) int {
		return cmp.Or(a.LastTimestamp.Compare(b.LastTimestamp.Time), a.EventTime.Compare(b.EventTime.Time))
	})
	return fmt.Sprintf("its last warning (%s): %s", last.Reason, last.Message)
}

// Watch follows the lags of one wait. Its zero value is ready for use.
type Watch struct {
	since time.Time
	first []Lag // as they were then
}

// Hopeless reports whether waiting longer cannot help. All controllers must be stuck, and none may
// have advanced for a while: one that still starts may be what the others need, such as their
// webhook or database. For the same reason a container must crash once more in that time.
func (w *Watch) Hopeless(lags []Lag, now time.Time) bool {
	same := func(a, b Lag) bool {
		return a.Controller == b.Controller && a.Ready == b.Ready && a.patience > 0 && b.patience > 0
	}
	if !slices.EqualFunc(w.first, lags, same) {
		w.since, w.first = now, lags
		return false
	}
	for i, l := range lags {
		if now.Sub(w.since) < l.patience || l.restarts > 0 && (l.running || l.restarts <= w.first[i].restarts) {
			return false
		}
	}
	return len(lags) > 0
}
