package addons

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/restmapper"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/dependents"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/software/helm"
)

// Each addon has a record in a Secret of kube-system, because its digest covers secret values.
const (
	recordPrefix = netplugin.RecordPrefix
	recordLabel  = "ha-install.io/record"
	recordKey    = netplugin.RecordKey
)

type record struct {
	Digest    string `json:"digest,omitempty"` // of the source, once it is healthy
	Installed bool   `json:"installed,omitempty"`
	Objects   []ref  `json:"objects"`
	Dropped   []ref  `json:"dropped,omitempty"` // of earlier versions, until they are pruned
	Found     []ref  `json:"found,omitempty"`   // were there before any addon had them, and are never deleted
	Hooks     []ref  `json:"hooks,omitempty"`   // of all versions; as with Helm, they outlast an upgrade
	// Fields has the sum of ourFields for each of Objects, as the last apply left it.
	Fields map[string]string `json:"fields,omitempty"`
	// Replicas has what those of Objects stated at the last apply, even if an autoscaler had set others.
	Replicas map[string]int64 `json:"replicas,omitempty"`

	Release releaseRecord `json:"release,omitzero"`
	Network bool          `json:"network,omitempty"` // it is spec.network.cni, not one of spec.addons
}

// all returns everything that the addon may have created.
func (r record) all() []ref { return slices.Concat(r.Hooks, r.Objects, r.Dropped) }

// follow makes the record that of a new rendering.
func (r *record) follow(rendered addonsource.Rendered) {
	r.replaceObjects(refsTo(rendered.Objects))
	var hooks []ref
	for _, hook := range slices.Concat(r.Hooks, refsTo(slices.Concat(rendered.Before, rendered.After, rendered.Idle))) {
		if !slices.Contains(hooks, hook) && !slices.Contains(r.Objects, hook) {
			hooks = append(hooks, hook)
		}
	}
	r.Hooks, r.Dropped = hooks, slices.DeleteFunc(r.Dropped, func(old ref) bool { return slices.Contains(hooks, old) })
}

func (r *record) replaceObjects(now []ref) {
	r.Dropped = slices.DeleteFunc(slices.Concat(r.Dropped, r.Objects), func(old ref) bool { return slices.Contains(now, old) })
	r.Objects, r.Digest = now, ""
}

// ref names an object without its API version, which an upgrade may remove.
type ref struct {
	Group     string `json:"group,omitempty"`
	Kind      string `json:"kind"`
	Namespace string `json:"namespace"` // ignored for a kind that has none
	Name      string `json:"name"`
}

func (r ref) String() string { return r.Kind + " " + path.Join(r.Namespace, r.Name) }

func refsTo(objects []*unstructured.Unstructured) (refs []ref) {
	for _, o := range objects {
		refs = append(refs, refTo(o))
	}
	return refs
}

func refTo(o *unstructured.Unstructured) ref {
	return ref{o.GroupVersionKind().Group, o.GetKind(), o.GetNamespace(), o.GetName()}
}

// cluster is an API server, and the records that it had when it was opened.
type cluster struct {
	*kube.Client
	untyped dynamic.Interface
	mapper  *restmapper.DeferredDiscoveryRESTMapper
	apis    discovery.CachedDiscoveryInterface // of the mapper
	records map[string]record                  // by addon
	// revisions are those of the records' releases.
	revisions helm.Revisions
}

// parallelRequests bounds the requests for the objects of one addon.
const parallelRequests = 16

// open reads the records. While steps look ahead, they share one reading.
func open(ctx context.Context, s *session.Session) (*cluster, error) {
	type key struct{}
	shared, err := phase.AskOnce(ctx, key{}, func() (*cluster, error) {
		return session.FromAPI(s, read)(ctx)
	})
	if err != nil {
		return nil, err
	}
	own := *shared
	own.records = maps.Clone(shared.records)
	return &own, nil
}

func read(ctx context.Context, client *kube.Client) (c *cluster, err error) {
	c = &cluster{Client: client, apis: memory.NewMemCacheClient(client.Discovery()), records: map[string]record{}}
	if c.untyped, err = c.Dynamic(); err != nil {
		return nil, err
	}
	c.mapper = restmapper.NewDeferredDiscoveryRESTMapper(c.apis)
	all, err := c.CoreV1().Secrets(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: recordLabel + "=addon"})
	if err != nil {
		return nil, err
	}
	var released []string
	for _, secret := range all.Items {
		var r record
		if err := json.Unmarshal(secret.Data[recordKey], &r); err != nil {
			return nil, phase.Final(fmt.Errorf("the record in Secret %s is damaged: %w\nrun: kubectl -n kube-system delete secret %[1]s", secret.Name, err))
		}
		name := strings.TrimPrefix(secret.Name, recordPrefix)
		if c.records[name] = r; r.Release.Namespace != "" {
			released = append(released, name)
		}
	}
	if len(released) > 0 {
		c.revisions, err = helm.Named(ctx, c.CoreV1(), released)
	}
	return c, err
}

func (c *cluster) save(ctx context.Context, addon string, r record) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	secret, err := kube.ForApply(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: recordPrefix + addon, Labels: map[string]string{recordLabel: "addon"}},
		Data:       map[string][]byte{recordKey: data},
	})
	if err == nil {
		_, err = c.Apply(ctx, secret)
	}
	return err
}

func (c *cluster) servedAPIs() (apis []string, err error) {
	_, lists, err := c.apis.ServerGroupsAndResources()
	if err != nil && !discovery.IsGroupDiscoveryFailedError(err) { // an addon's own API may be down
		return nil, err
	}
	for _, list := range lists {
		apis = append(apis, list.GroupVersion)
		for _, r := range list.APIResources {
			apis = append(apis, list.GroupVersion+"/"+r.Kind)
		}
	}
	slices.Sort(apis)
	return slices.Compact(apis), nil
}

func (c *cluster) resource(r ref) (dynamic.ResourceInterface, error) {
	mapping, err := c.mapper.RESTMapping(schema.GroupKind{Group: r.Group, Kind: r.Kind})
	if err != nil {
		return nil, err
	}
	r.Namespace = cmp.Or(r.Namespace, metav1.NamespaceDefault)
	if mapping.Scope.Name() != meta.RESTScopeNameNamespace {
		r.Namespace = ""
	}
	return c.untyped.Resource(mapping.Resource).Namespace(r.Namespace), nil
}

// definitionOf returns the definition of a live object, or nil if it is no custom resource.
func (c *cluster) definitionOf(ctx context.Context, o *unstructured.Unstructured) (dependents.Definition, error) {
	kind := o.GroupVersionKind()
	if scheme.Scheme.IsGroupRegistered(kind.Group) {
		return nil, nil
	}
	mapping, err := c.mapper.RESTMapping(kind.GroupKind(), kind.Version)
	if err != nil {
		return nil, err
	}
	return dependents.ReadDefinition(ctx, c.untyped, mapping.Resource)
}

// existing returns those of the objects that exist.
func (c *cluster) existing(ctx context.Context, refs []ref) ([]*unstructured.Unstructured, error) {
	live, err := c.liveObjects(ctx, refs)
	return slices.DeleteFunc(live, func(o *unstructured.Unstructured) bool { return o == nil }), err
}

// liveObjects returns the objects in the order of refs, with nil for a missing one.
func (c *cluster) liveObjects(ctx context.Context, refs []ref) ([]*unstructured.Unstructured, error) {
	return parallel.Try(parallelRequests, refs, func(r ref) (live *unstructured.Unstructured, _ error) {
		resource, err := c.resource(r)
		if err == nil {
			live, err = resource.Get(ctx, r.Name, metav1.GetOptions{})
		}
		if isAbsent(err) {
			return nil, nil
		}
		return live, err
	})
}

func (c *cluster) delete(ctx context.Context, r ref) error {
	resource, err := c.resource(r)
	if err == nil {
		err = resource.Delete(ctx, r.Name, metav1.DeleteOptions{PropagationPolicy: new(metav1.DeletePropagationBackground)})
	}
	if isAbsent(err) {
		return nil
	}
	return err
}
