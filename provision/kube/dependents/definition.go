package dependents

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/ha-install/ha-install/provision/kube/objects"
)

// Definition is one entry of a CustomResourceDefinition's spec.versions.
type Definition map[string]any

// ReadDefinition returns the definition of a resource, or nil if it is built in or aggregated.
func ReadDefinition(ctx context.Context, client dynamic.Interface, of schema.GroupVersionResource) (Definition, error) {
	if !strings.Contains(of.Group, ".") {
		return nil, nil
	}
	d, err := client.Resource(schema.ParseGroupResource(objects.Definitions).WithVersion("v1")).Get(ctx, of.GroupResource().String(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, version := range mapsAt(d.Object, "spec", "versions") {
		if version["name"] == of.Version {
			return version, nil
		}
	}
	return nil, nil
}

// Replicas returns the paths of the wanted and the actual size, or nil if the resource cannot be scaled.
func (d Definition) Replicas() (wanted, actual []string) {
	fields := func(name string) []string {
		if text, _, _ := unstructured.NestedString(d, "subresources", "scale", name); text != "" {
			return strings.Split(strings.TrimPrefix(text, "."), ".")
		}
		return nil
	}
	return fields("specReplicasPath"), fields("statusReplicasPath")
}

// HasStatus reports whether a controller can write a status that says anything.
func (d Definition) HasStatus() bool {
	_, writable, _ := unstructured.NestedFieldNoCopy(d, "subresources", "status")
	root, _ := d["schema"].(map[string]any)
	status, described, _ := unstructured.NestedMap(root, "openAPIV3Schema", "properties", "status")
	return writable && (!described || status["properties"] != nil || status["additionalProperties"] != nil || status["x-kubernetes-preserve-unknown-fields"] == true)
}

// PrintsReadiness reports whether kubectl get shows a column about the resource's state. Its makers then expect a status.
func (d Definition) PrintsReadiness() bool {
	for _, column := range mapsAt(d, "additionalPrinterColumns") {
		at, _ := column["jsonPath"].(string)
		field, inStatus := strings.CutPrefix(strings.ToLower(at), ".status.")
		for _, word := range []string{"ready", "phase", "available", "health"} {
			if inStatus && strings.Contains(field, word) {
				return true
			}
		}
	}
	return false
}
