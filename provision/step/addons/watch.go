package addons

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/dependents"
)

const (
	// hopelessAfter is how long a trouble must last while none of the addon's pods is starting. A pod
	// often crashes only until its database is up.
	hopelessAfter = 18 * time.Second
	surveyEvery   = 2 * time.Second
	// surveyRest makes the pause after a survey that many times as long as the survey, which grows with the cluster.
	surveyRest = 4
)

// watch follows the pods and events of an addon during a wait, and ends a hopeless one.
type watch struct {
	cluster *cluster
	ours    []ref

	nextSurvey time.Time
	last       diagnosis
	// calmSince is when the last pod had started, and counts are those of the troubles then.
	calmSince   time.Time
	counts      map[string]int
	failedSince time.Time
}

func (in *installation) watch() *watch { return &watch{cluster: in.cluster, ours: in.record.all()} }

// explain adds what is known about the waiting objects to err, which is about the first of them.
// The result is final if waiting cannot help.
func (w *watch) explain(ctx context.Context, waiting []*unstructured.Unstructured, err error) error {
	if began := time.Now(); !began.Before(w.nextSurvey) {
		// Without a survey, the wait merely lasts until its timeout.
		if s, err := w.cluster.survey(ctx, w.namespaces(waiting)); err == nil {
			w.record(s.diagnose(w.ours, waiting), time.Now())
		}
		w.nextSurvey = time.Now().Add(max(surveyEvery, surveyRest*time.Since(began)))
	}
	return w.verdict(err, time.Now())
}

func (w *watch) record(d diagnosis, now time.Time) {
	if w.last = d; d.starting || w.calmSince.IsZero() {
		w.calmSince, w.counts = now, map[string]int{}
		for _, t := range d.troubles {
			w.counts[t.key] = t.count
		}
	}
}

func (w *watch) verdict(err error, now time.Time) error {
	if !errors.As(err, new(failedError)) {
		w.failedSince = time.Time{}
	} else if w.failedSince.IsZero() {
		w.failedSince = now
	}
	calm := !w.calmSince.IsZero() && now.Sub(w.calmSince) >= hopelessAfter && !w.last.restarting
	for _, t := range w.last.troubles {
		// Only what has happened again counts: the cause of an old crash may just have been fixed.
		if calm && (t.count == 0 || t.count > w.counts[t.key]) {
			return phase.Final(fmt.Errorf("%w\nwhy: %s\nrun: %s", err, t.text, t.command))
		}
	}
	if w.last.event != "" {
		err = fmt.Errorf("%w; %s", err, w.last.event)
	}
	if calm && !w.failedSince.IsZero() && now.Sub(w.failedSince) >= hopelessAfter {
		return phase.Final(err)
	}
	return err
}

// namespaces returns where the addon's pods may be.
func (w *watch) namespaces(waiting []*unstructured.Unstructured) (names []string) {
	for _, o := range waiting {
		if o.GetNamespace() == "" && dependents.IsCustom(o.GroupVersionKind().Group) {
			return []string{metav1.NamespaceAll}
		}
		if o.GetNamespace() != "" {
			names = append(names, o.GetNamespace())
		}
	}
	for _, r := range w.ours {
		if r.Group == appsv1.GroupName || r.Group == batchv1.GroupName || r.Kind == "Pod" {
			names = append(names, r.Namespace)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// podOwners are the built-in resources that stand between an addon's object and its pods.
var podOwners = []schema.GroupVersionResource{
	appsv1.SchemeGroupVersion.WithResource("deployments"), appsv1.SchemeGroupVersion.WithResource("replicasets"),
	appsv1.SchemeGroupVersion.WithResource("statefulsets"), appsv1.SchemeGroupVersion.WithResource("daemonsets"),
	batchv1.SchemeGroupVersion.WithResource("jobs"),
}

// survey reads the pods of namespaces, their owners and the events, all at once.
func (c *cluster) survey(ctx context.Context, namespaces []string) (s survey, err error) {
	var reads errgroup.Group
	var adding sync.Mutex
	add := func(err error, to func()) error {
		if err == nil {
			adding.Lock()
			defer adding.Unlock()
			to()
		}
		return err
	}
	for _, namespace := range namespaces {
		reads.Go(func() error {
			list, err := c.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{})
			return add(err, func() { s.pods = append(s.pods, list.Items...) })
		})
		reads.Go(func() error {
			list, err := c.CoreV1().Events(namespace).List(ctx, metav1.ListOptions{})
			return add(err, func() { s.events = append(s.events, list.Items...) })
		})
		for _, resource := range podOwners {
			reads.Go(func() error {
				list, err := c.untyped.Resource(resource).Namespace(namespace).List(ctx, metav1.ListOptions{})
				return add(err, func() { s.owners = append(s.owners, list.Items...) })
			})
		}
	}
	err = reads.Wait()
	return s, err
}
