package kube

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/kubectl/pkg/drain"

	"github.com/ha-install/ha-install/templates/timing"
)

const (
	drainPoll     = time.Second
	evictAtOnce   = 10
	notYetEvicted = "was not evicted yet"
)

// DrainOptions say how a Node is drained.
type DrainOptions struct {
	// Force also evicts pods without a controller. Otherwise Drain refuses a Node that has any.
	Force bool
	// Timeout bounds the whole drain; 0 leaves that to the context.
	Timeout time.Duration
	// Say receives one line for each pod that is gone or blocked, from a single goroutine. It
	// may be nil.
	Say func(string)
	// Only selects the pods to evict; nil means all.
	Only func(corev1.Pod) bool
}

// Drain evicts a Node's pods and waits until they are gone. It skips DaemonSet, static and
// finished pods, and deletes emptyDir data. It retries evictions that a
// PodDisruptionBudget refuses until Timeout; a *DrainError lists the remaining pods. Drain
// does not cordon, and ignores new pods that tolerate the cordon. If ctx ends, it promptly
// returns ctx's error.
func (c *Client) Drain(ctx context.Context, node string, o DrainOptions) error {
	if o.Say == nil {
		o.Say = func(string) {}
	}
	d := &drainer{Client: c, node: node, o: o, pods: map[types.UID]*eviction{}, said: map[string]bool{}}
	bounded := ctx
	if o.Timeout > 0 {
		var cancel context.CancelFunc
		bounded, cancel = context.WithTimeout(ctx, o.Timeout)
		defer cancel()
	}
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for {
		done, err := d.round(bounded)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("%s: draining the Node: %w", node, context.Cause(ctx))
		case done:
			return nil
		case bounded.Err() != nil:
			return d.timeoutError()
		case err != nil:
			return err
		}
		select {
		case <-bounded.Done():
		case <-tick.C:
		}
	}
}

// PodsToEvict returns the pods that a Drain of the Node would evict, sorted by namespace and name,
// and those of them that no controller would recreate.
func (c *Client) PodsToEvict(ctx context.Context, node string) (pods []corev1.Pod, unmanaged []BlockedPod, err error) {
	d := &drainer{Client: c, node: node}
	there, err := d.listPods(ctx)
	return slices.SortedFunc(maps.Values(there), func(a, b corev1.Pod) int { return strings.Compare(name(&a), name(&b)) }), d.unmanaged, err
}

// drainer is the state of one drain.
type drainer struct {
	*Client
	node      string
	o         DrainOptions
	pods      map[types.UID]*eviction // pods still to be moved
	listed    bool                    // the first pod list has been read
	unmanaged []BlockedPod            // pods that would be lost
	said      map[string]bool
	failed    []error // consecutive failures to list the pods
}

// eviction is a pod to evict.
type eviction struct {
	pod    corev1.Pod
	since  time.Time // when its eviction was accepted; zero until then
	why    string    // why it is not evicted yet
	budget string    // that blocks it; "" if none or unknown
}

// round lists the pods once and evicts the remaining ones. It returns only permanent errors.
func (d *drainer) round(ctx context.Context) (done bool, err error) {
	if d.before != nil {
		if err := d.before(ctx); err != nil {
			return false, err
		}
	}
	there, err := d.listPods(ctx)
	if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
		return false, err
	}
	if err != nil {
		d.failed = append(d.failed, err)
		return false, nil
	}
	if len(d.unmanaged) > 0 {
		return false, &DrainError{Node: d.node, Pods: d.unmanaged}
	}
	d.failed = nil
	d.track(there)
	d.evictAll(ctx)
	return len(d.pods) == 0, nil
}

// listPods lists the pods to evict, by UID, using kubectl's rules. Our own filter finds pods
// without a controller, so that the error can name them.
func (d *drainer) listPods(ctx context.Context) (map[types.UID]corev1.Pod, error) {
	d.unmanaged = nil
	helper := &drain.Helper{
		Ctx: ctx, Client: d.Client, Out: io.Discard, ErrOut: io.Discard,
		Force: true, IgnoreAllDaemonSets: true, DeleteEmptyDirData: true, GracePeriodSeconds: -1,
		AdditionalFilters: []drain.PodFilter{d.filter},
	}
	list, errs := helper.GetPodsForDeletion(d.node)
	if len(errs) > 0 {
		return nil, fmt.Errorf("%s: listing the pods to evict: %w", d.node, errors.Join(errs...))
	}
	there := map[types.UID]corev1.Pod{}
	for _, p := range list.Pods() {
		there[p.UID] = p
	}
	return there, nil
}

// filter narrows kubectl's selection and records pods without a controller.
func (d *drainer) filter(p corev1.Pod) drain.PodDeleteStatus {
	_, known := d.pods[p.UID]
	switch ref := metav1.GetControllerOf(&p); {
	case ended(&p), d.o.Only != nil && !d.o.Only(p):
		return drain.MakePodDeleteStatusSkip()
	case d.listed && !known && toleratesCordon(&p):
		return drain.MakePodDeleteStatusSkip()
	case d.o.Force || known || p.DeletionTimestamp != nil:
	case ref == nil && strings.HasPrefix(p.Namespace, probeNamespace+"-"): // a killed run has left its probe
	case ref == nil:
		d.unmanaged = append(d.unmanaged, BlockedPod{Namespace: p.Namespace, Name: p.Name, Why: "no controller would recreate it elsewhere"})
	case ofDaemonSet(&p): // kubectl lets one through when its DaemonSet is gone
		d.unmanaged = append(d.unmanaged, BlockedPod{Namespace: p.Namespace, Name: p.Name, Why: "its DaemonSet " + ref.Name + " is gone, and no controller would recreate it"})
	}
	return drain.MakePodDeleteStatusOkay()
}

// toleratesCordon says that the scheduler may put the pod on a cordoned Node.
func toleratesCordon(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Spec.Tolerations, func(t corev1.Toleration) bool {
		return (t.Key == corev1.TaintNodeUnschedulable || t.Key == "") && (t.Effect == corev1.TaintEffectNoSchedule || t.Effect == "") &&
			(t.Operator == corev1.TolerationOpExists || t.Value == "")
	})
}

// track tracks the listed pods and reports those that are gone.
func (d *drainer) track(there map[types.UID]corev1.Pod) {
	for _, l := range d.sorted() {
		if _, still := there[l.pod.UID]; still {
			continue
		}
		delete(d.pods, l.pod.UID)
		text := name(&l.pod) + " is gone"
		if !l.since.IsZero() {
			text = fmt.Sprintf("%s was evicted and is gone after %s", name(&l.pod), time.Since(l.since).Round(100*time.Millisecond))
		}
		d.o.Say(text)
	}
	for uid, p := range there {
		if l := d.pods[uid]; l != nil {
			l.pod = p
		} else {
			d.pods[uid] = &eviction{pod: p, why: notYetEvicted}
		}
	}
	d.listed = true
}

// sorted are the pods that are left, by name.
func (d *drainer) sorted() []*eviction {
	all := make([]*eviction, 0, len(d.pods))
	for _, l := range d.pods {
		all = append(all, l)
	}
	slices.SortFunc(all, func(a, b *eviction) int { return strings.Compare(name(&a.pod), name(&b.pod)) })
	return all
}

func name(p *corev1.Pod) string { return p.Namespace + "/" + p.Name }

// evictAll evicts each pod that is not already terminating. The next round retries every
// refusal: besides budgets, webhooks may refuse while they move a pod's data.
func (d *drainer) evictAll(ctx context.Context) {
	var group errgroup.Group
	group.SetLimit(evictAtOnce)
	var mu sync.Mutex
	var refused []*eviction
	for _, l := range d.sorted() {
		if l.pod.DeletionTimestamp != nil {
			continue
		}
		group.Go(func() error {
			err := d.evict(ctx, &l.pod)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				l.since, l.why, l.budget = time.Now(), "", ""
			case apierrors.IsNotFound(err) || apierrors.IsConflict(err): // gone, or replaced under the same name
			case ctx.Err() == nil:
				l.why = refusal(err)
				refused = append(refused, l)
			}
			return nil
		})
	}
	_ = group.Wait() // errors are handled above
	if ctx.Err() == nil {
		d.sayRefused(ctx, refused)
	}
}

// evict requests one eviction. The UID protects a StatefulSet's replacement pod of the
// same name. The timeout stops client-go from silently obeying a Retry-After of 10 s.
func (d *drainer) evict(ctx context.Context, p *corev1.Pod) error {
	ctx, cancel := timing.WithTimeout(ctx, requestTimeout, timing.RequestTrips)
	defer cancel()
	return d.PolicyV1().Evictions(p.Namespace).Evict(ctx, &policyv1.Eviction{
		ObjectMeta:    metav1.ObjectMeta{Namespace: p.Namespace, Name: p.Name},
		DeleteOptions: &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &p.UID}},
	})
}

// refusal is why an eviction was refused, in the API server's words.
func refusal(err error) string {
	var status apierrors.APIStatus
	if errors.As(err, &status) && status.Status().Details != nil {
		for _, cause := range status.Status().Details.Causes {
			if text, ok := strings.CutPrefix(cause.Message, "The "); ok && cause.Type == policyv1.DisruptionBudgetCause {
				return "the " + text
			}
		}
	}
	return err.Error()
}

// sayRefused finds the budgets of blocked pods, and reports each pod once.
func (d *drainer) sayRefused(ctx context.Context, refused []*eviction) {
	budgets := map[string][]policyv1.PodDisruptionBudget{}
	slices.SortFunc(refused, func(a, b *eviction) int { return strings.Compare(name(&a.pod), name(&b.pod)) })
	for _, l := range refused {
		in, asked := budgets[l.pod.Namespace]
		if !asked {
			if list, err := d.PolicyV1().PodDisruptionBudgets(l.pod.Namespace).List(ctx, metav1.ListOptions{}); err == nil {
				in = list.Items // on error, the refusal's text still names the budget
			}
			budgets[l.pod.Namespace] = in
		}
		var names []string
		for _, b := range in {
			if ok, err := guards(&b, &l.pod); err == nil && ok {
				names = append(names, b.Name)
			}
		}
		l.budget = strings.Join(names, ", ")
		if once := string(l.pod.UID) + " " + l.budget; !d.said[once] {
			d.said[once] = true
			d.o.Say(fmt.Sprintf("%s is held back: %s", name(&l.pod), l.why))
		}
	}
}

// timeoutError builds the error of a drain that timed out.
func (d *drainer) timeoutError() error {
	e := &DrainError{Node: d.node, After: d.o.Timeout, OnlyTerminating: true}
	if len(d.failed) > 1 || !d.listed && len(d.failed) > 0 { // the deadline itself may have caused the last failure
		e.Err = d.failed[0]
	}
	for _, l := range d.sorted() {
		b := BlockedPod{Namespace: l.pod.Namespace, Name: l.pod.Name, Budget: l.budget, Why: l.why}
		e.OnlyTerminating = e.OnlyTerminating && l.pod.DeletionTimestamp != nil
		if l.pod.DeletionTimestamp != nil {
			b.Budget, b.Why = "", "is still terminating"
			if grace := l.pod.DeletionGracePeriodSeconds; grace != nil {
				b.Why += fmt.Sprintf(", with a grace period of %d s", *grace)
			}
		}
		e.Pods = append(e.Pods, b)
	}
	return e
}
