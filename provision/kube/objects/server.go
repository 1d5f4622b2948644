package objects

import (
	"context"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"
)

// server is the Source of a booted backup.
type server struct {
	client dynamic.Interface
	kinds  []Kind
}

// Open returns an API server as a Source.
func Open(ctx context.Context, config *rest.Config) (Source, error) {
	client, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	s := &server{client: client}
	definitions, err := s.List(ctx, schema.ParseGroupResource(Definitions).WithVersion("v1"), "")
	if err != nil {
		return nil, err
	}
	var custom []Kind
	for _, d := range definitions {
		k, err := customKind(d)
		if err != nil {
			return nil, err
		}
		custom = append(custom, k)
	}
	s.kinds, err = builtInKinds(config, custom)
	s.kinds = append(s.kinds, custom...)
	return s, err
}

func builtInKinds(config *rest.Config, custom []Kind) (kinds []Kind, err error) {
	found, err := discovery.NewDiscoveryClientForConfig(config)
	if err != nil {
		return nil, err
	}
	lists, err := found.ServerPreferredResources()
	if err != nil && !discovery.IsGroupDiscoveryFailedError(err) { // aggregated APIs do not run here
		return nil, err
	}
	for _, list := range lists {
		at, err := schema.ParseGroupVersion(list.GroupVersion)
		if err != nil {
			return nil, err
		}
		for _, r := range list.APIResources {
			r.Group, r.Version = at.Group, at.Version
			isCustom := slices.ContainsFunc(custom, func(k Kind) bool { return k.Group == r.Group && k.Name == r.Name })
			if !isCustom && slices.Contains(r.Verbs, "list") && slices.Contains(r.Verbs, "create") {
				kinds = append(kinds, Kind{APIResource: r})
			}
		}
	}
	return kinds, nil
}

// customKind picks the stored version: any other may need a conversion webhook, which does not run here.
func customKind(definition unstructured.Unstructured) (Kind, error) {
	var d struct {
		Spec struct {
			Group string `json:"group"`
			Scope string `json:"scope"`
			Names struct {
				Plural     string   `json:"plural"`
				Kind       string   `json:"kind"`
				ShortNames []string `json:"shortNames"`
			} `json:"names"`
			Versions []struct {
				Name    string `json:"name"`
				Served  bool   `json:"served"`
				Storage bool   `json:"storage"`
			} `json:"versions"`
		} `json:"spec"`
	}
	err := runtime.DefaultUnstructuredConverter.FromUnstructured(definition.Object, &d)
	names := d.Spec.Names
	k := Kind{Custom: true, APIResource: metav1.APIResource{Group: d.Spec.Group, Name: names.Plural, Kind: names.Kind, ShortNames: names.ShortNames, Namespaced: d.Spec.Scope == "Namespaced"}}
	for _, v := range d.Spec.Versions {
		if v.Served && (v.Storage || k.Version == "") {
			k.Version = v.Name
		}
	}
	return k, err
}

func (s *server) Kinds() []Kind { return s.kinds }

// UnreadError means that a resource of a backup cannot be read.
type UnreadError struct {
	Resource string
	Err      error
}

func (e *UnreadError) Error() string {
	reason, _, _ := strings.Cut(e.Err.Error(), "\n")
	return fmt.Sprintf("cannot read the backup's %s: %.300s\nrun: give --identity or --passphrase-file if they are encrypted, or name only the other kinds", e.Resource, reason)
}

func (e *UnreadError) Unwrap() error { return e.Err }

func (s *server) List(ctx context.Context, resource schema.GroupVersionResource, namespace string) (all []unstructured.Unstructured, err error) {
	if resource.Version == "" { // a definition that serves no version
		return nil, nil
	}
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		return s.client.Resource(resource).Namespace(namespace).List(ctx, o)
	})
	err = pages.EachListItem(ctx, metav1.ListOptions{}, func(o runtime.Object) error {
		all = append(all, *o.(*unstructured.Unstructured))
		return nil
	})
	if err != nil {
		return nil, &UnreadError{resource.GroupResource().String(), err}
	}
	return all, nil
}

func (s *server) get(ctx context.Context, resource schema.GroupVersionResource, namespace, name string) (*unstructured.Unstructured, error) {
	if resource.Version == "" { // a definition that serves no version
		return nil, nil
	}
	item, err := s.client.Resource(resource).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, &UnreadError{resource.GroupResource().String(), err}
	}
	return item, nil
}
