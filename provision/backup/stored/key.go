// Package stored reads Kubernetes objects as etcd holds them, without an API server: their keys, their
// versions, and when they were deleted.
package stored

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"
)

// Key says which object a key of etcd holds.
type Key struct {
	// Group is set only for custom resources, their definitions and APIServices. The keys of the others lack it.
	Group     string `json:"group,omitempty"`
	Resource  string `json:"resource"` // "deployments"
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// formerNames are the resources that are stored under another name (SpecialDefaultResourcePrefixes in kube-apiserver).
var formerNames = map[string]string{
	"minions": "nodes", "controllers": "replicationcontrollers", "ingress": "ingresses",
	"services/specs": "services", "services/endpoints": "endpoints",
}

// bookkeeping is what an API server stores for itself, and does not serve.
var bookkeeping = []string{"ranges", "masterleases", "peerserverleases", "health"}

// ParseKey reads a key below the API server's prefix. It reports false if the key holds no object.
func ParseKey(prefix, key string) (k Key, ok bool) {
	below, ok := strings.CutPrefix(key, prefix+"/")
	parts := strings.Split(below, "/")
	if !ok || len(parts) < 2 || slices.Contains(bookkeeping, parts[0]) {
		return k, false
	}
	switch {
	case strings.Contains(parts[0], "."): // a custom resource's group must have a dot
		k.Group, k.Resource, parts = parts[0], parts[1], parts[2:]
	case parts[0] == "services":
		k.Resource, parts = formerNames["services/"+parts[1]], parts[2:]
	default:
		k.Resource, parts = cmp.Or(formerNames[parts[0]], parts[0]), parts[1:]
	}
	switch len(parts) {
	case 1:
		k.Name = parts[0]
	case 2:
		k.Namespace, k.Name = parts[0], parts[1]
	}
	return k, k.Resource != "" && k.Name != ""
}

// builtIn has the kinds of Kubernetes itself. Libraries add others to client-go's shared scheme.
var builtIn = sync.OnceValue(func() *runtime.Scheme {
	own := runtime.NewScheme()
	_ = scheme.AddToScheme(own) // it has succeeded for the shared one
	return own
})

// KeyOf returns the key of an object that an API server serves.
func KeyOf(resource schema.GroupResource, namespace, name string) Key {
	k := Key{Group: resource.Group, Resource: resource.Resource, Namespace: namespace, Name: name}
	if builtIn().IsGroupRegistered(k.Group) {
		k.Group = ""
	}
	return k
}

// Kind returns the resource as kubectl takes it: "deployments", "clusters.postgresql.cnpg.io".
func (k Key) Kind() string { return strings.TrimSuffix(k.Resource+"."+k.Group, ".") }

// String reads "deployments shop/web".
func (k Key) String() string { return k.Kind() + " " + path.Join(k.Namespace, k.Name) }
