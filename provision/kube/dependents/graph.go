// Package dependents predicts what a cluster deletes along with an object, and which of that is data.
//
// It looks only at API objects, so it does not matter whether they came from a manifest, a chart or a backup.
package dependents

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/provision/kube/objects"
)

// Resources that the rules know, beside those of package objects.
const (
	pods           = "pods"
	statefulSets   = "statefulsets.apps"
	daemonSets     = "daemonsets.apps"
	storageClasses = "storageclasses.storage.k8s.io"
)

// readWhole are the resources whose content matters. Of all others, Secrets included, only the metadata is read.
var readWhole = []string{pods, statefulSets, daemonSets, storageClasses, objects.Volumes}

const (
	parallelLists = 16
	onlyMetadata  = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json"
)

// Graph is a cluster's objects, with their owners.
type Graph struct {
	// Unlisted says which kinds could not be read, and why. Any of their objects may be a dependent.
	Unlisted []string

	all   []objects.Object
	byUID map[types.UID]objects.Object
}

func newGraph(all []objects.Object) *Graph {
	slices.SortFunc(all, func(a, b objects.Object) int { return cmp.Compare(a.String(), b.String()) })
	g := &Graph{all: all, byUID: map[types.UID]objects.Object{}}
	for _, o := range all {
		g.byUID[o.GetUID()] = o
	}
	return g
}

// Read lists every kind that the garbage collector can delete, as far as it may depend on the owners.
func Read(ctx context.Context, api discovery.DiscoveryInterface, owners []*unstructured.Unstructured) (*Graph, error) {
	kinds, unlisted, err := deletableKinds(api)
	if err != nil {
		return nil, fmt.Errorf("listing the cluster's kinds: %w", err)
	}
	namespace := commonNamespace(owners)
	lists, failures := make([][]objects.Object, len(kinds)), make([]error, len(kinds))
	var reads errgroup.Group
	reads.SetLimit(parallelLists)
	for i, k := range kinds {
		reads.Go(func() error {
			lists[i], failures[i] = list(ctx, api.RESTClient(), k, namespace)
			return ctx.Err()
		})
	}
	if err := reads.Wait(); err != nil {
		return nil, err
	}
	for i, err := range failures {
		if err != nil && !apierrors.IsNotFound(err) { // a definition may just have been deleted
			unlisted = append(unlisted, fmt.Sprintf("%s: %v", kinds[i].Resource().GroupResource(), err))
		}
	}
	g := newGraph(slices.Concat(lists...))
	g.Unlisted = slices.Sorted(slices.Values(unlisted))
	return g, nil
}

// commonNamespace returns the one namespace of all the owners, or "". Ownership does not cross namespaces.
func commonNamespace(owners []*unstructured.Unstructured) string {
	namespaces := map[string]bool{}
	for _, o := range owners {
		namespaces[o.GetNamespace()] = true
	}
	if names := slices.Collect(maps.Keys(namespaces)); len(names) == 1 {
		return names[0]
	}
	return metav1.NamespaceAll
}

func deletableKinds(api discovery.DiscoveryInterface) (kinds []objects.Kind, unlisted []string, err error) {
	lists, err := api.ServerPreferredResources()
	if dead, ok := errors.AsType[*discovery.ErrGroupDiscoveryFailed](err); ok {
		for version := range dead.Groups {
			unlisted = append(unlisted, fmt.Sprintf("the API %s does not answer; see kubectl get apiservice %s.%s", version, version.Version, version.Group))
		}
	} else if err != nil {
		return nil, nil, err
	}
	for _, l := range discovery.FilteredBy(discovery.SupportsAllVerbs{Verbs: []string{"list", "delete"}}, lists) {
		version, err := schema.ParseGroupVersion(l.GroupVersion)
		if err != nil {
			return nil, nil, err
		}
		for _, r := range l.APIResources {
			if r.Group, r.Version = version.Group, version.Version; r.Name != "events" {
				kinds = append(kinds, objects.Kind{APIResource: r})
			}
		}
	}
	return kinds, unlisted, nil
}

func list(ctx context.Context, client rest.Interface, k objects.Kind, namespace string) (all []objects.Object, err error) {
	prefix, accept := path.Join("/apis", k.Group, k.Version), onlyMetadata
	if k.Group == "" {
		prefix = "/api/" + k.Version
	}
	if slices.Contains(readWhole, k.Resource().GroupResource().String()) {
		accept = "application/json"
	}
	data, err := client.Get().AbsPath(prefix).NamespaceIfScoped(namespace, k.Namespaced && namespace != "").Resource(k.Name).
		SetHeader("Accept", accept).DoRaw(ctx)
	if err != nil {
		return nil, err
	}
	var found struct {
		Items []map[string]any `json:"items"`
	}
	if err := json.Unmarshal(data, &found); err != nil {
		return nil, err
	}
	for _, item := range found.Items {
		o := objects.Object{Unstructured: &unstructured.Unstructured{Object: item}, Resource: k.Resource()}
		o.SetGroupVersionKind(k.Resource().GroupVersion().WithKind(k.Kind))
		o.SetManagedFields(nil) // most of an object's size
		all = append(all, o)
	}
	return all, nil
}

// IsCustom reports whether an API group is served by an operator's definition, not by Kubernetes.
func IsCustom(group string) bool {
	return strings.Contains(group, ".") && !strings.HasSuffix(group, ".k8s.io")
}
