package addonsource

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/software/helm"
)

// Target is what a chart may ask about the cluster.
type Target struct {
	APIs    []string // "apps/v1", "apps/v1/Deployment"
	Upgrade bool     // the addon is installed already
	// Revision is the number that the release will get; 0 for the first.
	Revision int
	// Lookup answers the templates' function of that name. If it is nil, they find nothing.
	Lookup func(apiVersion, kind, namespace, name string) (map[string]any, error)
	// Now is the time that templates see; zero for the present.
	Now time.Time
}

// Rendered are an addon's objects, each list in order. Before and After are the hooks that are due.
// Hooks for deleting, rolling back and testing are in no list.
type Rendered struct {
	Before, Objects, After []*unstructured.Unstructured
	// Idle are the hooks of an install during an upgrade, and those of an upgrade during an install.
	Idle []*unstructured.Unstructured
	// Release is nil for a manifest. It shares its objects with the lists.
	Release *helm.Rendering
}

// Render returns the objects. All have a namespace; the API server drops it where it does not belong.
func (s *Source) Render(ctx context.Context, to Target) (r Rendered, err error) {
	var all []*unstructured.Unstructured
	for _, o := range s.objects {
		all = append(all, o.DeepCopy())
	}
	if s.Chart != "" {
		in := helm.Cluster{Kubernetes: s.kubernetes, APIs: to.APIs, Lookup: to.Lookup, Upgrade: to.Upgrade, Revision: to.Revision, Now: to.Now}
		if r.Release, err = s.chart().Render(ctx, in); err != nil {
			return Rendered{}, cmp.Or(ctx.Err(), fmt.Errorf("cannot render %s: %w", s.Location(), err))
		}
		all = r.Release.All()
	}
	event := "install"
	if to.Upgrade {
		event = "upgrade"
	}
	if r.Release != nil { // Helm creates them, whatever their annotations say
		for _, o := range r.Release.Definitions() {
			unstructured.RemoveNestedField(o.Object, "metadata", "annotations", hookAnnotation)
		}
	}
	for _, o := range WithoutUnusedHooks(all) {
		o.SetNamespace(cmp.Or(o.GetNamespace(), s.Home()))
		events := annotated(o, hookAnnotation)
		before, after := slices.Contains(events, "pre-"+event), slices.Contains(events, "post-"+event)
		if before {
			r.Before = append(r.Before, o)
		}
		if after {
			r.After = append(r.After, o)
		}
		switch {
		case before || after:
		case len(events) == 0, s.Chart == "" && slices.Contains(events, definitionHook):
			r.Objects = append(r.Objects, o)
		default:
			r.Idle = append(r.Idle, o)
		}
	}
	if r.Release != nil {
		for _, hooks := range [][]*unstructured.Unstructured{r.Before, r.After} { // Helm runs those of one weight by name
			slices.SortStableFunc(hooks, func(a, b *unstructured.Unstructured) int { return strings.Compare(a.GetName(), b.GetName()) })
		}
	}
	for _, list := range [][]*unstructured.Unstructured{r.Before, r.Objects, r.After} {
		slices.SortStableFunc(list, func(a, b *unstructured.Unstructured) int { return cmp.Or(weight(a)-weight(b), rank(a)-rank(b)) })
	}
	return r, nil
}

const (
	hookAnnotation = "helm.sh/hook"
	definitionHook = "crd-install" // of Helm 2. Later versions skip it in a chart, but a manifest needs its definitions.
)

// WithoutUnusedHooks leaves out the Helm hooks that are for neither an install nor an upgrade.
// The output of helm template has them all, and a pre-delete Job would remove what was just installed.
func WithoutUnusedHooks(objects []*unstructured.Unstructured) []*unstructured.Unstructured {
	used := func(event string) bool {
		return slices.Contains([]string{"pre-install", "post-install", "pre-upgrade", "post-upgrade", definitionHook}, event)
	}
	return slices.DeleteFunc(slices.Clone(objects), func(o *unstructured.Unstructured) bool {
		events := annotated(o, hookAnnotation)
		return len(events) > 0 && !slices.ContainsFunc(events, used)
	})
}

// annotated returns the items of an annotation that is a list. Like Helm, it ignores their case.
func annotated(o *unstructured.Unstructured, name string) []string {
	list, _, _ := unstructured.NestedString(o.Object, "metadata", "annotations", name)
	return strings.Fields(strings.ReplaceAll(strings.ToLower(list), ",", " "))
}

// DeletedOnSuccess reports whether a hook goes once all hooks of its list have succeeded.
func DeletedOnSuccess(hook *unstructured.Unstructured) bool {
	return slices.Contains(annotated(hook, "helm.sh/hook-delete-policy"), "hook-succeeded")
}

func weight(o *unstructured.Unstructured) int {
	n, _ := strconv.Atoi(o.GetAnnotations()["helm.sh/hook-weight"]) // 0 by default
	return n
}

// rank puts first what other objects need in order to be created, and last what could reject them.
func rank(o *unstructured.Unstructured) int {
	switch o.GetKind() {
	case "Namespace", "CustomResourceDefinition":
		return 0
	case "ServiceAccount", "Secret", "ConfigMap", "ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding", "PriorityClass":
		return 1
	case "ValidatingWebhookConfiguration", "MutatingWebhookConfiguration", "APIService":
		return 3
	}
	return 2
}
