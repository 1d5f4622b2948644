package addons

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/dependents"
)

// awaitAnnotation, set to "false", keeps apply from waiting for an object.
const awaitAnnotation = "ha-install.io/await"

// statusPatience is how long a controller gets to write a first status, once the rest of the addon is healthy.
// It covers a leader election.
const statusPatience = 30 * time.Second

// errMayGetStatus is about a kind that can have a status, but may never get one, as a ServiceMonitor.
var errMayGetStatus = errors.New("it has no status yet")

// failedError is a state that only somebody's action is likely to end.
type failedError struct{ error }

func (e failedError) Unwrap() error { return e.error }

// healthWait waits for the objects of an addon.
type healthWait struct {
	*installation
	watch       *watch
	definitions map[schema.GroupVersionKind]dependents.Definition
	silentSince time.Time // since when only first statuses are missing
}

func (in *installation) awaitHealthy(ctx context.Context) error {
	w := &healthWait{installation: in, watch: in.watch(), definitions: map[schema.GroupVersionKind]dependents.Definition{}}
	return phase.Wait(ctx, phase.Check{Name: "its objects to be healthy", Run: w.poll})
}

func (w *healthWait) poll(ctx context.Context) error {
	live, err := w.liveObjects(ctx, w.record.Objects)
	if err != nil {
		return err
	}
	var waiting, silent []*unstructured.Unstructured
	var worst error
	for n, o := range live {
		if o == nil {
			if r := w.record.Objects[n]; r.Kind != "Job" { // a Job may expire
				w.mapper.Reset() // its kind may be new
				return fmt.Errorf("%s: it is missing", r)
			}
			continue
		}
		definition, err := w.definition(ctx, o)
		if err != nil {
			return err
		}
		switch err := healthy(o, definition); {
		case errors.Is(err, errMayGetStatus):
			silent = append(silent, o)
		case errors.Is(err, errFailedRun):
			return phase.Final(fmt.Errorf("%s: %w", kube.ObjectName(o), err))
		case err != nil && (worst == nil || errors.As(err, new(failedError))):
			waiting, worst = slices.Insert(waiting, 0, o), fmt.Errorf("%s: %w", kube.ObjectName(o), err)
		case err != nil:
			waiting = append(waiting, o)
		}
	}
	if worst != nil {
		w.silentSince = time.Time{}
		for _, o := range waiting {
			if err := w.replaceBlockingPod(ctx, o); err != nil {
				return err
			}
		}
		return w.watch.explain(ctx, waiting, worst)
	}
	return w.awaitFirstStatus(ctx, silent)
}

func (w *healthWait) definition(ctx context.Context, o *unstructured.Unstructured) (d dependents.Definition, err error) {
	d, known := w.definitions[o.GroupVersionKind()]
	if !known {
		if d, err = w.definitionOf(ctx, o); err == nil {
			w.definitions[o.GroupVersionKind()] = d
		}
	}
	return d, err
}

func (w *healthWait) awaitFirstStatus(ctx context.Context, silent []*unstructured.Unstructured) error {
	if w.silentSince.IsZero() {
		w.silentSince = time.Now()
	}
	if len(silent) > 0 && time.Since(w.silentSince) < statusPatience {
		return w.watch.explain(ctx, silent, fmt.Errorf("%s: %w", kube.ObjectName(silent[0]), errMayGetStatus))
	}
	for _, o := range silent {
		phase.Tell(ctx, fmt.Sprintf("%s got no status in %s, so its health is unknown; some kinds never get one", kube.ObjectName(o), statusPatience))
	}
	return nil
}

func (in *installation) awaitHook(ctx context.Context, hook ref) error {
	w := in.watch()
	return phase.Wait(ctx, phase.Check{Name: "the hook " + hook.String(), Run: func(ctx context.Context) error {
		live, err := in.existing(ctx, []ref{hook})
		if err != nil || len(live) == 0 { // a Job may expire
			return err
		}
		if err = finished(live[0]); err == nil {
			return nil
		}
		if err = fmt.Errorf("%s: %w", kube.ObjectName(live[0]), err); errors.Is(err, errFailedRun) {
			return phase.Final(err)
		}
		return w.explain(ctx, live, err)
	}})
}

// healthy says what an object lacks. The definition is nil unless it is a custom resource.
func healthy(o *unstructured.Unstructured, definition dependents.Definition) error {
	switch kind := o.GetKind(); {
	case o.GetAnnotations()[awaitAnnotation] == "false":
		return nil
	case definition != nil:
		return customHealthy(o, definition)
	case kind == "PersistentVolumeClaim": // it may wait for its first pod
		return nil
	case kind == "Job":
		return finished(o)
	case kind == "APIService" && !is(o, "Available"):
		return errors.New("it is not available")
	}
	result, err := status.Compute(o)
	if err == nil && result.Status != status.CurrentStatus {
		err = errors.New(result.Message)
	}
	return err
}

// Operators share no schema, but these words are common in a status' phase or state.
var (
	failedStates = []string{"failed", "error"}
	earlyStates  = []string{"pending", "creating", "initializing", "provisioning", "progressing", "deploying", "starting", "updating", "notready"}
)

func customHealthy(o *unstructured.Unstructured, definition dependents.Definition) error {
	reported, _ := o.Object["status"].(map[string]any)
	switch {
	case len(reported) > 0:
	case !definition.HasStatus():
		return nil
	case definition.PrintsReadiness():
		return errors.New("it has no status yet; its operator must run, and be listed before it")
	default:
		return errMayGetStatus
	}
	for _, field := range []string{"phase", "state"} {
		switch state, _ := reported[field].(string); {
		case slices.Contains(failedStates, strings.ToLower(state)):
			return failedError{fmt.Errorf("its %s is %s", field, state)}
		case slices.Contains(earlyStates, strings.ToLower(state)):
			return fmt.Errorf("its %s is %s", field, state)
		}
	}
	if result, err := status.Compute(o); err == nil && result.Status == status.FailedStatus {
		return failedError{errors.New("it is stalled: " + result.Message)}
	} else if err == nil && result.Status != status.CurrentStatus { // an error is about fields of another shape
		return errors.New(cmp.Or(result.Message, "it is not ready"))
	}
	if wanted, actual := definition.Replicas(); wanted != nil && actual != nil {
		if want, has := dependents.Number(o.Object, 0, wanted...), dependents.Number(o.Object, 0, actual...); has < want {
			return fmt.Errorf("it has %d of %d replicas", has, want)
		}
	}
	return conditionsHold(o, reported)
}

// conditionsHold checks the common conditions of readiness, and that they are about the present spec.
func conditionsHold(o *unstructured.Unstructured, reported map[string]any) error {
	conditions, _ := reported["conditions"].([]any)
	for _, item := range conditions {
		c, _ := item.(map[string]any)
		name, _ := c["type"].(string)
		message, _ := c["message"].(string)
		switch seen := int64(dependents.Number(c, 0, "observedGeneration")); {
		case !slices.Contains([]string{"Ready", "Available", "Healthy", "Initialized"}, name):
		case c["status"] == string(corev1.ConditionFalse), c["status"] == string(corev1.ConditionUnknown):
			return errors.New(strings.TrimSuffix("it is not "+name+": "+message, ": "))
		case name == "Ready" && seen > 0 && seen < o.GetGeneration():
			return errors.New("its operator has not seen the change yet")
		}
	}
	return nil
}

var errFailedRun = errors.New("it has failed")

func finished(o *unstructured.Unstructured) error {
	state, _, _ := unstructured.NestedString(o.Object, "status", "phase")
	switch kind := o.GetKind(); {
	case kind == "Job" && is(o, "Failed"), kind == "Pod" && state == string(corev1.PodFailed):
		return fmt.Errorf("%w\nrun: kubectl -n %s logs %s/%s", errFailedRun, o.GetNamespace(), strings.ToLower(kind), o.GetName())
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
