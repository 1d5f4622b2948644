package addons

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"

	"github.com/ha-install/ha-install/provision/addonsource"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

func (c *cluster) createNamespace(ctx context.Context, a *addonsource.Source) error {
	if a.Namespace == "" {
		return nil
	}
	_, err := c.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: a.Namespace}}, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return err
	}
	if !a.Privileged {
		return nil
	}
	const label = `{"metadata":{"labels":{"pod-security.kubernetes.io/enforce":"privileged"}}}`
	_, err = c.CoreV1().Namespaces().Patch(ctx, a.Namespace, types.MergePatchType, []byte(label), metav1.PatchOptions{})
	return err
}

// apply retries while a webhook does not answer: it may belong to an addon that has just started.
func (c *cluster) apply(ctx context.Context, objects []*unstructured.Unstructured) error {
	if len(objects) == 0 {
		return nil
	}
	defer c.mapper.Reset() // there may be new kinds
	return phase.Wait(ctx, phase.Check{Name: "the API to take its objects", Run: func(ctx context.Context) error {
		_, err := c.Apply(ctx, objects)
		if apierrors.IsInternalError(err) && strings.Contains(err.Error(), "webhook") {
			return err
		}
		return phase.Final(err)
	}})
}

// runHooks creates a chart's hooks anew, one at a time, and lets each Job finish.
func (c *cluster) runHooks(ctx context.Context, hooks []*unstructured.Unstructured) error {
	refs := refsTo(hooks)
	for i, r := range refs {
		if !holdsData(r.Kind) {
			if err := c.deleteAndAwait(ctx, refs[i:i+1]); err != nil {
				return err
			}
		}
		if err := c.apply(ctx, hooks[i:i+1]); err != nil {
			return err
		}
		if err := c.await(ctx, "the hook "+r.String(), refs[i:i+1], finished); err != nil {
			return err
		}
	}
	for i, r := range refs {
		if addonsource.DeletedOnSuccess(hooks[i]) && !holdsData(r.Kind) {
			if err := c.delete(ctx, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteAndAwait deletes objects, and lets their controllers release them.
func (c *cluster) deleteAndAwait(ctx context.Context, refs []ref) error {
	for _, r := range refs {
		if err := c.delete(ctx, r); err != nil {
			return fmt.Errorf("delete %s: %w", r, err)
		}
	}
	return c.await(ctx, "deleted objects to go", refs, func(o *unstructured.Unstructured) error {
		return fmt.Errorf("it has the finalizers %q", o.GetFinalizers())
	})
}

func (c *cluster) awaitHealthy(ctx context.Context, refs []ref) error {
	return c.await(ctx, "its objects to be healthy", refs, healthy)
}

// await polls until good accepts each object that exists.
func (c *cluster) await(ctx context.Context, what string, refs []ref, good func(*unstructured.Unstructured) error) error {
	return phase.Wait(ctx, phase.Check{Name: what, Run: func(ctx context.Context) error {
		live, err := c.liveObjects(ctx, refs)
		if err != nil {
			return err
		}
		for _, o := range live {
			if o == nil {
				continue
			}
			if err := good(o); err != nil {
				return fmt.Errorf("%s: %w", kube.ObjectName(o), err)
			}
		}
		return nil
	}})
}

func healthy(o *unstructured.Unstructured) error {
	switch o.GetKind() {
	case "PersistentVolumeClaim": // it may wait for its first pod
		return nil
	case "Job":
		return finished(o)
	case "APIService":
		if !is(o, "Available") {
			return errors.New("it is not available")
		}
	}
	result, err := status.Compute(o)
	if err == nil && result.Status != status.CurrentStatus {
		err = errors.New(result.Message)
	}
	return err
}

func finished(o *unstructured.Unstructured) error {
	state, _, _ := unstructured.NestedString(o.Object, "status", "phase")
	switch kind := o.GetKind(); {
	case kind == "Job" && is(o, "Failed"), kind == "Pod" && state == string(corev1.PodFailed):
		return phase.Final(fmt.Errorf("it has failed\nrun: kubectl -n %s logs %s/%s", o.GetNamespace(), strings.ToLower(kind), o.GetName()))
	case kind == "Job" && !is(o, "Complete"), kind == "Pod" && state != string(corev1.PodSucceeded):
		return errors.New("it has not finished")
	}
	return nil
}

// is reports whether a condition is true.
func is(o *unstructured.Unstructured, condition string) bool {
	with, err := status.GetObjectWithConditions(o.Object)
	return err == nil && slices.ContainsFunc(with.Status.Conditions, func(c status.BasicCondition) bool { return c.Type == condition && c.Status == corev1.ConditionTrue })
}
