package objects

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// RestoredFrom is the annotation that names the backup of a restored object.
const RestoredFrom = "ha-install.io/restored-from"

// assigned are the fields that the cluster fills in, by resource; "" is any. " " separates a path's parts.
var assigned = map[string][]string{
	"": {
		"status", "metadata uid", "metadata resourceVersion", "metadata creationTimestamp", "metadata generation", "metadata managedFields",
		"metadata ownerReferences", "metadata finalizers", "metadata deletionTimestamp", "metadata deletionGracePeriodSeconds",
		"metadata annotations " + RestoredFrom,
	},
	"deployments.apps": {"metadata annotations deployment.kubernetes.io/revision"},
	"daemonsets.apps":  {"metadata annotations deprecated.daemonset.template.generation"},
	pods:               {"spec nodeName", "spec ephemeralContainers", "spec priority", "spec preemptionPolicy"},
	Volumes:            {"metadata annotations pv.kubernetes.io/bound-by-controller"},
	Claims: {
		"metadata annotations pv.kubernetes.io/bind-completed", "metadata annotations pv.kubernetes.io/bound-by-controller",
		"metadata annotations volume.kubernetes.io/selected-node",
	},
}

// Manifest returns a stored object without what the cluster has assigned to it.
func Manifest(resource schema.GroupVersionResource, stored *unstructured.Unstructured) Object {
	o := Object{Unstructured: stored.DeepCopy(), Resource: resource, Owners: stored.GetOwnerReferences()}
	o.Created, o.Restored = stored.GetCreationTimestamp().Time, stored.GetAnnotations()[RestoredFrom] != ""
	o.remove(slices.Concat(assigned[""], assigned[resource.GroupResource().String()])...)
	manualSelector, _, _ := unstructured.NestedBool(o.Object, "spec", "manualSelector")
	switch {
	case o.Is(Claims):
		o.Volume = o.Text("spec", "volumeName")
	case o.Is(Services) && o.Text("spec", "clusterIP") != corev1.ClusterIPNone:
		o.ClusterIPs, _, _ = unstructured.NestedStringSlice(o.Object, "spec", "clusterIPs")
		o.remove("spec clusterIP", "spec clusterIPs")
	case o.IsToken(): // its token names the old account's UID
		o.remove("data", "metadata annotations "+corev1.ServiceAccountUIDKey)
	case o.Is(jobs) && !manualSelector:
		o.remove("spec selector")
		for _, label := range []string{"controller-uid", "batch.kubernetes.io/controller-uid"} {
			o.remove("metadata labels "+label, "spec template metadata labels "+label)
		}
	case o.Is(Volumes) && o.Text("spec", "claimRef", "name") != "":
		// Empty, not absent: kubectl apply then frees a released volume for the new claim.
		for _, field := range []string{"uid", "resourceVersion"} {
			_ = unstructured.SetNestedField(o.Object, "", "spec", "claimRef", field) // claimRef is a map
		}
	}
	if len(o.GetAnnotations()) == 0 {
		o.SetAnnotations(nil)
	}
	return o
}

func (o Object) remove(paths ...string) {
	for _, p := range paths {
		unstructured.RemoveNestedField(o.Object, strings.Fields(p)...)
	}
}

// transient resources describe a moment, and are written again by whoever needs them.
var transient = []string{"events", "events.events.k8s.io", "leases.coordination.k8s.io", "componentstatuses"}

// derived resources come back from their controller. Other owned objects, such as an operator's
// Secrets or a StatefulSet's claims, hold data.
var derived = []string{pods, jobs, "replicasets.apps", "controllerrevisions.apps", "endpointslices.discovery.k8s.io"}

// madeAgain reports whether the cluster makes a stored object again by itself.
func madeAgain(o Object) bool {
	switch {
	case o.Is(transient...), o.Is(derived...) && metav1.GetControllerOf(o) != nil:
		return true
	case o.Is("endpoints"):
		return o.GetLabels()["endpoints.kubernetes.io/managed-by"] != ""
	case o.Is("configmaps"):
		return o.GetName() == "kube-root-ca.crt"
	}
	return o.IsBareDefaultAccount()
}

// IsBareDefaultAccount reports whether it is the ServiceAccount that every namespace gets, unchanged.
func (o Object) IsBareDefaultAccount() bool {
	const apiVersionKindMetadata = 3
	return o.Is(Accounts) && o.GetName() == "default" && len(o.Object) == apiVersionKindMetadata && len(o.GetAnnotations())+len(o.GetLabels()) == 0
}

// whyUnwanted says why a stored object should come back only if a user names it, or returns "".
func whyUnwanted(o Object, custom bool) string {
	switch {
	case o.GetDeletionTimestamp() != nil:
		return "it was being deleted"
	case o.IsEphemeralClaim(): // without its owner, it would keep a pod of that name from starting
		return "it belongs to one pod, and a new pod gets a new one"
	case (custom || o.Is(jobs, pods)) && o.finished():
		return "it had finished, and would run again"
	}
	return ""
}

// finalStates are the words for an ended task in Jobs, pods and the resources of common operators, such as a
// backup or a workflow.
var finalStates = []string{"complete", "completed", "succeeded", "successful", "finished", "failed", "partiallyfailed", "successcriteriamet", "failuretarget"}

// finished reports whether the status is that of an ended task. A restored object has no status, so its
// controller would start over. What is ready is a service, whatever else it says.
func (o Object) finished() bool {
	final := func(word string) bool { return slices.Contains(finalStates, strings.ToLower(word)) }
	ended := final(o.Text("status", "phase")) || final(o.Text("status", "state")) || o.Text("status", "completionTime") != ""
	conditions, _, _ := unstructured.NestedSlice(o.Object, "status", "conditions")
	for _, c := range conditions {
		condition, _ := c.(map[string]any)
		switch name, _ := condition["type"].(string); {
		case condition["status"] != "True":
		case (name == "Ready" || name == "Available") && !o.Is(pods):
			return false
		case final(name):
			ended = true
		}
	}
	return ended
}
