// Package objects reads API objects, and turns them into manifests that can be created again.
package objects

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"
)

// Object is an API object as a manifest.
type Object struct {
	*unstructured.Unstructured
	Resource schema.GroupVersionResource
	// Owners are its owner references. Their UIDs are gone, so the manifest has none.
	Owners []metav1.OwnerReference
	// Volume is the volume that a claim was bound to, even if the manifest no longer names it.
	Volume string
	// ClusterIPs are the addresses that a Service had. The manifest has none, because they may be taken by now.
	ClusterIPs []string
	// Created is when the stored object was made, and Restored whether a restore made it.
	Created  time.Time
	Restored bool
	// Needed means that it was not selected, but a selected object needs it.
	Needed bool
}

// String reads "Deployment shop/web".
func (o Object) String() string { return o.GetKind() + " " + path.Join(o.GetNamespace(), o.GetName()) }

// Is reports whether the object is of a resource, such as "deployments.apps".
func (o Object) Is(resources ...string) bool {
	return slices.Contains(resources, o.Resource.GroupResource().String())
}

// IsEphemeralClaim reports whether it is the claim of a pod's ephemeral volume, which lives only as long as the pod.
// A StatefulSet also hands claims to a pod that it scales away, but these have other names.
func (o Object) IsEphemeralClaim() bool {
	pod := metav1.GetControllerOf(o)
	return o.GetKind() == "PersistentVolumeClaim" && pod != nil && pod.Kind == "Pod" && strings.HasPrefix(o.GetName(), pod.Name+"-")
}

// IsToken reports whether it is the Secret of a ServiceAccount's token. Its manifest has no token, so the cluster issues a new one.
func (o Object) IsToken() bool {
	return o.Is(Secrets) && o.Text("type") == string(corev1.SecretTypeServiceAccountToken)
}

// NewToken completes a sentence about a Secret that IsToken.
const NewToken = "gets a NEW TOKEN, because a token is tied to its account's UID; give it to every client that used the old one"

// Text returns the string at a path of fields, or "".
func (o Object) Text(fields ...string) string {
	text, _, _ := unstructured.NestedString(o.Object, fields...)
	return text
}

// Set is what a Selection yields, in the order of creation.
type Set struct {
	Objects []Object
	// Notes say what is left out, or will differ, in ways that a user may not expect.
	Notes []string
	Kinds []Kind // all that the source has
}

// YAML returns the manifests as one file.
func (s Set) YAML() ([]byte, error) {
	var all bytes.Buffer
	for _, o := range s.Objects {
		text, err := yaml.Marshal(o.Object)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o, err)
		}
		all.WriteString("---\n")
		all.Write(text)
	}
	return all.Bytes(), nil
}

// List returns the manifests as kubectl's -o json has them.
func (s Set) List() *unstructured.UnstructuredList {
	list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "v1", "kind": "List"}}
	for _, o := range s.Objects {
		list.Items = append(list.Items, *o.Unstructured)
	}
	return list
}

// Resources with rules of their own.
const (
	Definitions = "customresourcedefinitions.apiextensions.k8s.io"
	Namespaces  = "namespaces"
	Volumes     = "persistentvolumes"
	Claims      = "persistentvolumeclaims"
	Accounts    = "serviceaccounts"
	Secrets     = "secrets"
	Services    = "services"
	pods        = "pods"
	jobs        = "jobs.batch"
)

// order has data and policies before the workloads that they serve and confine. "" stands for all
// other resources, which include those of operators. A quota rejects everything until its controller has counted.
var order = []string{
	Definitions, Namespaces, "storageclasses.storage.k8s.io", "priorityclasses.scheduling.k8s.io", Volumes, "limitranges", Accounts, Secrets, "configmaps",
	"clusterroles.rbac.authorization.k8s.io", "roles.rbac.authorization.k8s.io", "clusterrolebindings.rbac.authorization.k8s.io", "rolebindings.rbac.authorization.k8s.io",
	"networkpolicies.networking.k8s.io", Claims, Services, "endpoints",
	"deployments.apps", "statefulsets.apps", "daemonsets.apps", "replicasets.apps", "cronjobs.batch", jobs, pods, "", "resourcequotas",
}

func rank(o Object) int {
	if i := slices.Index(order, o.Resource.GroupResource().String()); i >= 0 {
		return i
	}
	return slices.Index(order, "")
}

// PrecedesWorkloads reports whether workloads may depend on the object, for their data or their limits.
func (o Object) PrecedesWorkloads() bool { return rank(o) <= slices.Index(order, Claims) }

func (s Set) sort() {
	slices.SortFunc(s.Objects, func(a, b Object) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.String(), b.String())) })
}
