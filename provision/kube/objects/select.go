package objects

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// Selection says which objects are wanted. Without Names, it is all that lies in the namespaces.
type Selection struct {
	Namespaces []string // none means all
	Names      []string // "KIND" or "KIND/NAME", with kinds as kubectl takes them
	// Only, if set, narrows the selection further. What the selected objects need comes along regardless.
	Only func(resource schema.GroupResource, namespace, name string) bool
}

// MissingError means that the source lacks a namespace, a kind or an object that was selected.
type MissingError struct {
	What string // as it was selected
	text string
}

func (e *MissingError) Error() string { return e.text }

// Kind is a resource that can be listed.
type Kind struct {
	metav1.APIResource // with Group and Version
	Custom             bool
}

// Resource returns where the API serves the kind.
func (k Kind) Resource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: k.Group, Version: k.Version, Resource: k.Name}
}

func (k Kind) answersTo(word string) bool {
	name, group, qualified := strings.Cut(strings.ToLower(word), ".")
	return (!qualified || group == k.Group) && slices.Contains(append([]string{k.Name, strings.ToLower(k.Kind)}, k.ShortNames...), name)
}

// Source is an API server.
type Source interface {
	// Kinds lists the built-in kinds before the custom ones.
	Kinds() []Kind
	// List returns a resource's objects in a namespace; "" means all, or none.
	List(ctx context.Context, resource schema.GroupVersionResource, namespace string) ([]unstructured.Unstructured, error)
}

// getter is a Source that can fetch one object. Source is public, so it cannot gain the method.
type getter interface {
	// get returns nil if there is no such object.
	get(ctx context.Context, resource schema.GroupVersionResource, namespace, name string) (*unstructured.Unstructured, error)
}

// selector gathers one Set.
type selector struct {
	Source
	Selection
	set      Set
	has      map[string]bool                        // by Object.String and group
	clusters map[string][]unstructured.Unstructured // what clusterWide has fetched, by resource and name
}

// Select returns the selected objects, and the namespaces, volumes and definitions that they need.
func Select(ctx context.Context, from Source, wanted Selection) (Set, error) {
	s := &selector{Source: from, Selection: wanted, has: map[string]bool{}, clusters: map[string][]unstructured.Unstructured{}}
	for _, name := range wanted.Namespaces {
		if err := s.addNamespace(ctx, name); err != nil {
			return Set{}, err
		}
	}
	for _, name := range wanted.Names {
		if err := s.addNamed(ctx, name); err != nil {
			return Set{}, err
		}
	}
	for _, k := range from.Kinds() {
		if len(wanted.Names) == 0 && k.Namespaced && !slices.Contains(transient, k.Resource().GroupResource().String()) {
			if _, err := s.addKind(ctx, k, ""); err != nil {
				return Set{}, err
			}
		}
	}
	for _, o := range s.set.Objects {
		if err := s.addNeedsOf(ctx, o); err != nil {
			return Set{}, err
		}
	}
	s.set.Kinds = from.Kinds()
	s.set.sort()
	return s.set, nil
}

func (s *selector) add(o Object) {
	if key := o.Resource.Group + " " + o.String(); !s.has[key] {
		s.has[key] = true
		s.set.Objects = append(s.set.Objects, o)
	}
}

func (s *selector) addNamespace(ctx context.Context, name string) error {
	o, found, err := s.clusterWide(ctx, Namespaces, name)
	if err != nil {
		return err
	}
	if !found {
		return s.noNamespace(ctx, name)
	}
	if len(s.Names) == 0 {
		s.add(o)
	}
	return nil
}

func (s *selector) noNamespace(ctx context.Context, name string) error {
	const shown = 30
	all, err := s.List(ctx, corev1.SchemeGroupVersion.WithResource(Namespaces), "")
	if err != nil {
		return err
	}
	var there []string
	for _, n := range all[:min(len(all), shown)] {
		there = append(there, n.GetName())
	}
	if len(all) > shown {
		there = append(there, fmt.Sprintf("and %d more", len(all)-shown))
	}
	return &MissingError{"the namespace " + name, fmt.Sprintf("the backup has no namespace %q; it has %s", name, strings.Join(there, ", "))}
}

func (s *selector) addNamed(ctx context.Context, arg string) error {
	word, name, _ := strings.Cut(arg, "/")
	i := slices.IndexFunc(s.Kinds(), func(k Kind) bool { return k.answersTo(word) })
	if i < 0 {
		return &MissingError{"the kind " + word, fmt.Sprintf("the backup knows no kind %q; write KIND or KIND/NAME, such as deployment/web", word)}
	}
	found, err := s.addKind(ctx, s.Kinds()[i], name)
	if err == nil && !found {
		what := arg + strings.TrimSuffix(" in "+strings.Join(s.Namespaces, ", "), " in ")
		err = &MissingError{what, "the backup has no " + what}
	}
	return err
}

// addKind adds the objects of that name, or all that are worth having.
func (s *selector) addKind(ctx context.Context, k Kind, name string) (found bool, err error) {
	namespaces := s.Namespaces
	if !k.Namespaced || len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}
	for _, namespace := range namespaces {
		all, err := s.find(ctx, k, namespace, name)
		if err != nil {
			return found, err
		}
		for _, item := range all {
			if s.Only != nil && !s.Only(k.Resource().GroupResource(), item.GetNamespace(), item.GetName()) {
				continue
			}
			stored := Object{Unstructured: &item, Resource: k.Resource()}
			found = true
			switch why := whyUnwanted(stored, k.Custom); {
			case name == "" && madeAgain(stored):
			case name == "" && why != "":
				s.note("left out %s: %s; name it to get it", stored, why)
			default:
				s.add(Manifest(k.Resource(), &item))
			}
		}
	}
	return found, nil
}

// find returns the objects of that name, or all. Only a name without its namespace needs a list.
func (s *selector) find(ctx context.Context, k Kind, namespace, name string) ([]unstructured.Unstructured, error) {
	if one, can := s.Source.(getter); can && name != "" && k.Namespaced == (namespace != "") {
		item, err := one.get(ctx, k.Resource(), namespace, name)
		if item == nil {
			return nil, err
		}
		return []unstructured.Unstructured{*item}, nil
	}
	all, err := s.List(ctx, k.Resource(), namespace)
	others := func(item unstructured.Unstructured) bool { return name != "" && item.GetName() != name }
	return slices.DeleteFunc(slices.Clone(all), others), err
}

func (s *selector) note(format string, values ...any) {
	s.set.Notes = append(s.set.Notes, fmt.Sprintf(format, values...))
}

func (s *selector) addNeedsOf(ctx context.Context, o Object) error {
	needs := map[string]string{Namespaces: o.GetNamespace()}
	if slices.ContainsFunc(s.Kinds(), func(k Kind) bool { return k.Custom && k.Resource() == o.Resource }) {
		needs[Definitions] = o.Resource.GroupResource().String()
	}
	if o.Is(Claims) {
		needs[Volumes] = o.Text("spec", "volumeName")
	}
	for resource, name := range needs {
		needed, found, err := s.clusterWide(ctx, resource, name)
		switch {
		case err != nil:
			return err
		case !found:
		case needed.Is(Volumes) && needed.Text("spec", "persistentVolumeReclaimPolicy") != string(corev1.PersistentVolumeReclaimRetain):
			// The old volume's manifest would point at storage that was deleted with the claim.
			o.remove("spec volumeName")
			s.note("%s: its volume %s was not set to Retain; if that is gone, the claim gets an empty one", o, name)
		default:
			needed.Needed = true
			s.add(needed)
		}
	}
	return nil
}

// clusterWide finds an object outside the namespaces. It asks for each only once.
func (s *selector) clusterWide(ctx context.Context, resource, name string) (o Object, found bool, err error) {
	at, key := schema.ParseGroupResource(resource).WithVersion("v1"), resource+"/"+name
	if _, asked := s.clusters[key]; !asked && name != "" {
		k := Kind{APIResource: metav1.APIResource{Group: at.Group, Version: at.Version, Name: at.Resource}}
		if s.clusters[key], err = s.find(ctx, k, "", name); err != nil {
			return o, false, err
		}
	}
	if len(s.clusters[key]) == 0 {
		return o, false, nil
	}
	return Manifest(at, &s.clusters[key][0]), true, nil
}
