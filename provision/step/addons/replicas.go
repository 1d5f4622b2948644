package addons

import (
	"context"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Kubernetes keeps the name of whoever last scaled an object, even after that autoscaler is deleted. So the name
// alone is no reason to leave the replicas alone.

// autoscalerManager is the field manager of every HorizontalPodAutoscaler.
const autoscalerManager = "kube-controller-manager"

// autoscaled reports whether a controller has set an object's size.
func autoscaled(live *unstructured.Unstructured) bool {
	return slices.ContainsFunc(live.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool { return e.Subresource == "scale" && !byHand(e) })
}

func scaledByKubernetes(live *unstructured.Unstructured) bool {
	return slices.ContainsFunc(live.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
		return e.Subresource == "scale" && e.Manager == autoscalerManager
	})
}

func replicasOf(o *unstructured.Unstructured) (replicas int64, stated bool) {
	value, _, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", "replicas")
	switch n := value.(type) {
	case int64:
		return n, true
	case float64:
		return int64(n), true
	}
	return 0, false
}

// rememberReplicas notes what the addon's objects state.
func (r *record) rememberReplicas(objects []*unstructured.Unstructured) {
	r.Replicas = map[string]int64{}
	for _, o := range objects {
		if n, stated := replicasOf(o); stated {
			r.Replicas[refTo(o).String()] = n
		}
	}
}

// hasAutoscaler reports whether a HorizontalPodAutoscaler names the object, and is not among those that go.
func (c *cluster) hasAutoscaler(ctx context.Context, live *unstructured.Unstructured, going []ref) (bool, error) {
	all, err := c.AutoscalingV2().HorizontalPodAutoscalers(live.GetNamespace()).List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(all.Items, func(h autoscalingv2.HorizontalPodAutoscaler) bool {
		goes := slices.Contains(going, ref{autoscalingv2.GroupName, "HorizontalPodAutoscaler", h.Namespace, h.Name})
		return !goes && h.Spec.ScaleTargetRef.Kind == live.GetKind() && h.Spec.ScaleTargetRef.Name == live.GetName()
	}), nil
}

// leavesReplicas reports whether an install must not set the replicas of the object wanted. all are its objects.
// Whether a scaler of another maker still runs is unknown, so it keeps the replicas until the addon states others.
func (in *installation) leavesReplicas(ctx context.Context, live, wanted *unstructured.Unstructured, all []ref) (bool, error) {
	if !autoscaled(live) {
		return false, nil
	}
	going := slices.DeleteFunc(slices.Concat(in.record.Objects, in.record.Dropped), func(r ref) bool {
		return slices.Contains(all, r) || slices.Contains(in.record.Found, r)
	})
	if has, err := in.hasAutoscaler(ctx, live, going); has || err != nil || scaledByKubernetes(live) {
		return has, err
	}
	was, known := in.record.Replicas[refTo(wanted).String()]
	is, _ := replicasOf(wanted)
	return known && was == is, nil
}

// lostAutoscaler reports whether a deleted HorizontalPodAutoscaler has left an object at other replicas than its addon states.
func (c *cluster) lostAutoscaler(ctx context.Context, r record, of ref, live *unstructured.Unstructured) (bool, error) {
	wanted, stated := r.Replicas[of.String()]
	if is, _ := replicasOf(live); !stated || is == wanted || !scaledByKubernetes(live) {
		return false, nil
	}
	has, err := c.hasAutoscaler(ctx, live, nil)
	return err == nil && !has, err
}
