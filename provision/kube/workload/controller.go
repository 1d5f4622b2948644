// Package workload knows the controllers of pods that a drain evicts: how ready they are, whether
// they could make new pods, and why they stay behind.
package workload

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ha-install/ha-install/provision/kube"
)

// Controller keeps pods running: a Deployment, a StatefulSet, or a custom resource that owns its pods.
type Controller struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace"`
	Name       string `json:"name"`
}

func (c Controller) String() string { return c.Kind + " " + c.Namespace + "/" + c.Name }

// Describe returns the command that shows the controller and its events.
func (c Controller) Describe() string {
	kind := strings.ToLower(c.Kind)
	if group, _, _ := strings.Cut(c.APIVersion, "/"); !c.builtIn() {
		kind += "." + group
	}
	return fmt.Sprintf("kubectl -n %s describe %s %s", c.Namespace, kind, c.Name)
}

// builtIn reports whether the controller makes its pods from spec.template.
func (c Controller) builtIn() bool { return c.APIVersion == "apps/v1" || c.APIVersion == "v1" }

// ControllerOf returns the controller that should replace an evicted pod. Pods that run to
// completion have none, as their work may simply be over. Nor have those that serve one node.
func ControllerOf(p *corev1.Pod) (c Controller, ok bool) {
	ref := metav1.GetControllerOf(p)
	if ref == nil || cmp.Or(p.Spec.RestartPolicy, corev1.RestartPolicyAlways) != corev1.RestartPolicyAlways || servesOneNode(p) {
		return c, false
	}
	c = Controller{APIVersion: ref.APIVersion, Kind: ref.Kind, Namespace: p.Namespace, Name: ref.Name}
	// A rollout may replace the ReplicaSet meanwhile, so its Deployment counts.
	if name, cut := strings.CutSuffix(ref.Name, "-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); cut && ref.Kind == "ReplicaSet" {
		c.Kind, c.Name = "Deployment", name
	}
	return c, true
}

// servesOneNode recognises how DaemonSets, and custom ones like them, bind a pod to its node.
func servesOneNode(p *corev1.Pod) bool {
	a := p.Spec.Affinity
	if a == nil || a.NodeAffinity == nil || a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return false
	}
	return slices.ContainsFunc(a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms, func(t corev1.NodeSelectorTerm) bool {
		return slices.ContainsFunc(t.MatchFields, func(f corev1.NodeSelectorRequirement) bool { return f.Operator == corev1.NodeSelectorOpIn })
	})
}

// read returns the controller's object, or nil if it is gone or being deleted.
func (c Controller) read(ctx context.Context, client *kube.Client) (*unstructured.Unstructured, error) {
	get := func(at string, into any) error {
		data, err := client.Discovery().RESTClient().Get().AbsPath(at).SetHeader("Accept", "application/json").Do(ctx).Raw()
		if err != nil {
			return err
		}
		return json.Unmarshal(data, into)
	}
	root, resource := path.Join("/apis", c.APIVersion), strings.ToLower(c.Kind)+"s"
	if c.APIVersion == "v1" {
		root = "/api/v1"
	}
	at := path.Join(root, "namespaces", c.Namespace, resource, c.Name)
	var err error
	if !c.builtIn() {
		var served metav1.APIResourceList
		err = get(root, &served)
		for _, r := range served.APIResources {
			switch {
			case r.Kind != c.Kind || strings.Contains(r.Name, "/"):
			case r.Namespaced:
				at = path.Join(root, "namespaces", c.Namespace, r.Name, c.Name)
			default:
				at = path.Join(root, r.Name, c.Name)
			}
		}
	}
	object := &unstructured.Unstructured{}
	if err == nil {
		err = get(at, object)
	}
	switch {
	case apierrors.IsNotFound(err), err == nil && object.GetDeletionTimestamp() != nil:
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("reading %s: %w", c, err)
	}
	return object, nil
}

// podsIn returns where the controller's pods are. Only the selector of a controller in apps/v1 has a known meaning.
func (c Controller) podsIn(object *unstructured.Unstructured) kube.PodScope {
	scope := kube.PodScope{Namespace: c.Namespace}
	if c.APIVersion == "apps/v1" { // leaving out its matchExpressions selects more pods, never fewer
		match, _, _ := unstructured.NestedStringMap(object.Object, "spec", "selector", "matchLabels")
		scope.Labels = labels.Set(match).String()
	}
	return scope
}

// desired returns how many pods the object asks for, if it says so in a usual field.
func desired(object *unstructured.Unstructured) (n int, known bool) {
	for _, field := range []string{"replicas", "instances"} {
		if n, found, err := unstructured.NestedInt64(object.Object, "spec", field); found && err == nil {
			return int(n), true
		}
	}
	return 0, false
}
