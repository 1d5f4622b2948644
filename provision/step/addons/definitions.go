package addons

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/pager"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
)

// versionsOf returns the schemas of a definition by version, and the version in which objects are stored.
func versionsOf(definition *unstructured.Unstructured) (schemas map[string]map[string]any, stored string) {
	schemas = map[string]map[string]any{}
	listed, _, _ := unstructured.NestedFieldNoCopy(definition.Object, "spec", "versions")
	versions, _ := listed.([]any)
	for _, item := range versions {
		version, _ := item.(map[string]any)
		name, _ := version["name"].(string)
		root, _, _ := unstructured.NestedFieldNoCopy(version, "schema", "openAPIV3Schema")
		if schemas[name], _ = root.(map[string]any); version["storage"] == true {
			stored = name
		}
	}
	return schemas, stored
}

// findDroppedFields notes the objects that have what a changed definition lacks. The API server prunes
// that whenever it reads them, and their next write makes it final. live may be nil.
func (c *cluster) findDroppedFields(ctx context.Context, live, wanted *unstructured.Unstructured, i *impact) error {
	if live == nil {
		return nil
	}
	had, stored := versionsOf(live)
	has, next := versionsOf(wanted)
	schemas := []map[string]any{has[stored]}
	if strategy, _, _ := unstructured.NestedString(wanted.Object, "spec", "conversion", "strategy"); strategy != "Webhook" && next != stored {
		schemas = append(schemas, has[next]) // only the apiVersion is converted
	} else if reflect.DeepEqual(had[stored], has[stored]) {
		return nil
	}
	_, stays := has[stored]
	plural, group, _ := strings.Cut(live.GetName(), ".")
	objects := c.untyped.Resource(schema.GroupVersionResource{Group: group, Version: stored, Resource: plural})
	err := pager.New(func(ctx context.Context, page metav1.ListOptions) (runtime.Object, error) {
		return objects.List(ctx, page)
	}).EachListItem(ctx, metav1.ListOptions{}, func(item runtime.Object) error {
		o, _ := item.(*unstructured.Unstructured) // the client has no other type
		var fields []string
		for _, root := range schemas {
			fields = append(fields, droppedFields(withoutEnvelope(o.Object), root, "")...)
		}
		if slices.Sort(fields); !stays {
			i.pruned = append(i.pruned, phase.Change{Kind: phase.ChangeClean, Name: kube.ObjectName(o), Text: "is stored as " + stored + ", which its definition no longer has"})
		} else if len(fields) > 0 {
			i.pruned = append(i.pruned, phase.Change{Kind: phase.ChangeClean, Name: kube.ObjectName(o), Text: "loses " + strings.Join(slices.Compact(fields), ", ") + ", which its definition no longer has"})
		}
		return nil
	})
	if err != nil && ctx.Err() == nil { // this change may be what repairs their webhook
		i.unread = append(i.unread, fmt.Sprintf("%s, whose definition changes: %s", live.GetName(), firstLine(err)))
	}
	return ctx.Err()
}

// withoutEnvelope leaves out what the server always keeps, and the status, which a controller writes again.
func withoutEnvelope(object map[string]any) map[string]any {
	rest := maps.Clone(object)
	for _, field := range []string{"apiVersion", "kind", "metadata", "status"} {
		delete(rest, field)
	}
	return rest
}

// droppedFields returns the paths in a JSON value that a structural schema prunes.
func droppedFields(value any, of map[string]any, path string) (dropped []string) {
	keepsAll := of["x-kubernetes-preserve-unknown-fields"] == true
	switch v := value.(type) {
	case []any:
		items, _ := of["items"].(map[string]any)
		for _, item := range v {
			if items != nil || !keepsAll {
				dropped = append(dropped, droppedFields(item, items, path+"[]")...)
			}
		}
	case map[string]any:
		if of["x-kubernetes-embedded-resource"] == true {
			v = withoutEnvelope(v)
		}
		properties, _ := of["properties"].(map[string]any)
		others, open := of["additionalProperties"].(map[string]any)
		for field, inner := range v {
			at := strings.TrimPrefix(path+"."+field, ".")
			switch own, declared := properties[field].(map[string]any); {
			case declared:
				dropped = append(dropped, droppedFields(inner, own, at)...)
			case open:
				dropped = append(dropped, droppedFields(inner, others, at)...)
			case !keepsAll && of["additionalProperties"] != true:
				dropped = append(dropped, at)
			}
		}
	}
	return dropped
}
