package kube

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/restmapper"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// FieldManager owns the fields that we apply.
const FieldManager = fieldManager

const fieldManager = "ha-install"

// Decode splits a YAML stream into objects. Empty documents are dropped, and a List gives its items.
func Decode(stream []byte) ([]*unstructured.Unstructured, error) {
	var objects []*unstructured.Unstructured
	dec := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(stream), 4096)
	for n := 1; ; {
		document := &unstructured.Unstructured{}
		err := dec.Decode(&document.Object)
		if errors.Is(err, io.EOF) {
			return objects, nil
		}
		if err == nil && len(document.Object) == 0 {
			continue
		}
		if err == nil {
			objects, err = appendItems(objects, document)
		}
		if err != nil {
			return nil, fmt.Errorf("document %d: %w", n, err)
		}
		n++
	}
}

// appendItems appends an object, or the items of a list.
func appendItems(objects []*unstructured.Unstructured, o *unstructured.Unstructured) (_ []*unstructured.Unstructured, err error) {
	itemKind, isList := strings.CutSuffix(o.GetKind(), "List")
	if !isList || itemKind != "" && (o.GetName() != "" || !o.IsList()) { // a custom kind may be called AllowList
		if o.GetKind() == "" || o.GetAPIVersion() == "" || o.GetName() == "" {
			return nil, errors.New("apiVersion, kind and metadata.name are needed")
		}
		if len(objects) >= usertext.MaxObjects {
			return nil, usertext.ErrTooManyObjects
		}
		return append(objects, o), nil
	}
	items, ok := o.Object["items"].([]any)
	if !ok && o.Object["items"] != nil {
		return nil, errors.New("items is not a list")
	}
	for i, value := range items {
		fields, _ := value.(map[string]any)
		item := &unstructured.Unstructured{Object: fields}
		if itemKind != "" && item.GetKind() == "" { // the API names the kind only once
			item.SetGroupVersionKind(o.GroupVersionKind().GroupVersion().WithKind(itemKind))
		}
		if objects, err = appendItems(objects, item); err != nil {
			return nil, fmt.Errorf("item %d: %w", i+1, err)
		}
	}
	return objects, nil
}

// ForApply converts typed objects to the form that Apply takes.
func ForApply(typed ...runtime.Object) ([]*unstructured.Unstructured, error) {
	objects := make([]*unstructured.Unstructured, len(typed))
	for i, o := range typed {
		objects[i] = &unstructured.Unstructured{}
		if err := scheme.Scheme.Convert(o, objects[i], nil); err != nil {
			return nil, err
		}
		delete(objects[i].Object, "status")
	}
	return objects, nil
}

// Apply applies the objects in order, server-side, and returns how many changed.
func (c *Client) Apply(ctx context.Context, objects []*unstructured.Unstructured) (changed int, err error) {
	mapper := c.newMapper()
	for _, o := range objects {
		mapping, err := mappingOf(ctx, mapper, o, false)
		if err != nil {
			return changed, err
		}
		done := c.patch(ctx, mapping, o, false)
		if done.Err != nil {
			return changed, done.Err
		}
		if done.Differs() {
			changed++
		}
	}
	return changed, nil
}

// Differ says whether Apply would change anything, by a server-side dry run.
func (c *Client) Differ(ctx context.Context, objects []*unstructured.Unstructured) (bool, error) {
	changed := false
	for _, tried := range c.Try(ctx, objects) {
		if unready(tried.Err) {
			return true, nil
		}
		if tried.Err != nil {
			return changed, tried.Err
		}
		changed = changed || tried.Differs()
	}
	return changed, nil
}

// Differing names the objects that Apply would change.
func (c *Client) Differing(ctx context.Context, objects []*unstructured.Unstructured) ([]string, error) {
	var names []string
	for i, tried := range c.Try(ctx, objects) {
		if tried.Err == nil && tried.Differs() || unready(tried.Err) {
			names = append(names, ObjectName(objects[i]))
		} else if tried.Err != nil {
			return names, tried.Err
		}
	}
	return names, nil
}

// Trial is what applying an object does. Live is nil for a new one, and Result is nil with an error.
type Trial struct {
	Live, Result *unstructured.Unstructured
	Err          error
}

// Differs reports whether the object changes, or whether that is not known.
func (t Trial) Differs() bool {
	return t.Live == nil || t.Result == nil || !sameContent(t.Live, t.Result)
}

const dryRunsAtOnce = 16

// Try applies the objects as a dry run, side by side: none of them can affect another.
func (c *Client) Try(ctx context.Context, objects []*unstructured.Unstructured) []Trial {
	results, mapper := make([]Trial, len(objects)), c.newMapper()
	var all errgroup.Group
	all.SetLimit(dryRunsAtOnce)
	for i, o := range objects {
		mapping, err := mappingOf(ctx, mapper, o, true)
		if results[i].Err = err; unready(err) {
			continue
		}
		if err != nil {
			break // callers stop at this error
		}
		all.Go(func() error {
			results[i] = c.patch(ctx, mapping, o, true)
			return nil
		})
	}
	_ = all.Wait() // results has the errors
	return results
}

func (c *Client) newMapper() *restmapper.DeferredDiscoveryRESTMapper {
	return restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(c.Discovery()))
}

// ObjectName reads "DaemonSet kube-flannel/kube-flannel".
func ObjectName(o *unstructured.Unstructured) string {
	return o.GetKind() + " " + path.Join(o.GetNamespace(), o.GetName())
}

// unready reports whether an object's namespace or CRD does not exist yet.
func unready(err error) bool { return apierrors.IsNotFound(err) || meta.IsNoMatchError(err) }

func mappingOf(ctx context.Context, mapper *restmapper.DeferredDiscoveryRESTMapper, o *unstructured.Unstructured, dryRun bool) (*meta.RESTMapping, error) {
	gvk := o.GroupVersionKind()
	mapping, err := mapper.RESTMapping(gvk.GroupKind(), gvk.Version)
	if meta.IsNoMatchError(err) && !dryRun {
		mapping, err = awaitMapping(ctx, mapper, gvk)
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", gvk.Kind, o.GetName(), err)
	}
	return mapping, nil
}

func (c *Client) patch(ctx context.Context, mapping *meta.RESTMapping, o *unstructured.Unstructured, dryRun bool) Trial {
	dyn, err := c.Dynamic()
	if err != nil {
		return Trial{Err: err}
	}
	options := metav1.PatchOptions{FieldManager: FieldManager, Force: new(true)}
	if dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}
	gvk := o.GroupVersionKind()
	body, err := o.MarshalJSON()
	if err != nil {
		return Trial{Err: fmt.Errorf("%s %s: %w", gvk.Kind, o.GetName(), err)}
	}
	resource := dyn.Resource(mapping.Resource).Namespace(namespaceFor(o, mapping))
	before, err := resource.Get(ctx, o.GetName(), metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return Trial{Err: fmt.Errorf("%s %s: %w", gvk.Kind, o.GetName(), err)}
	}
	after, err := resource.Patch(ctx, o.GetName(), types.ApplyPatchType, body, options)
	if err != nil {
		return Trial{Live: before, Err: fmt.Errorf("applying %s %s: %w", gvk.Kind, o.GetName(), err)}
	}
	return Trial{Live: before, Result: after}
}

// definitionBudget is how long a CustomResourceDefinition may take to be served.
const definitionBudget = 30 * time.Second

// awaitMapping waits until a CRD that was just applied is served.
func awaitMapping(ctx context.Context, mapper *restmapper.DeferredDiscoveryRESTMapper, gvk schema.GroupVersionKind) (mapping *meta.RESTMapping, err error) {
	_ = wait.PollUntilContextTimeout(ctx, probePoll, definitionBudget, true, func(context.Context) (bool, error) {
		mapper.Reset()
		mapping, err = mapper.RESTMapping(gvk.GroupKind(), gvk.Version)
		return !meta.IsNoMatchError(err), nil
	}) // the last attempt's error says more than the timeout
	return mapping, err
}

// sameContent compares two states of an object without the bookkeeping that a
// dry run changes as well, and without the status, which a controller may write meanwhile.
func sameContent(a, b *unstructured.Unstructured) bool {
	a, b = a.DeepCopy(), b.DeepCopy()
	for _, o := range []*unstructured.Unstructured{a, b} {
		o.SetManagedFields(nil)
		o.SetGeneration(0)
		o.SetResourceVersion("")
		delete(o.Object, "status")
	}
	return equality.Semantic.DeepEqual(a.Object, b.Object)
}

func namespaceFor(o *unstructured.Unstructured, mapping *meta.RESTMapping) string {
	if mapping.Scope.Name() != meta.RESTScopeNameNamespace {
		return ""
	}
	if ns := o.GetNamespace(); ns != "" {
		return ns
	}
	return metav1.NamespaceDefault
}
