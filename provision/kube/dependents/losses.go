package dependents

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/kube/objects"
)

// Loss is an object that goes because another one is deleted or changed.
type Loss struct {
	objects.Object
	Cause *unstructured.Unstructured // the object that is deleted or changed
	How   string                     // completes "OBJECT ...": "is deleted with its owner Database orders"
	Data  bool                       // it is a claim, a volume, a snapshot, or a Secret that guards data
}

// Text is How, with a warning if the object is data.
func (l Loss) Text() string {
	switch {
	case !l.Data:
		return l.How
	case l.Is(objects.Secrets):
		return l.How + "; IT MAY GUARD DATA"
	}
	return l.How + "; IT HOLDS DATA"
}

// Routine reports whether controllers replace such objects all the time, as they do pods. A plan that
// named them would soon be out of date.
func (l Loss) Routine() bool {
	return !l.Data && l.Is(pods, "replicasets.apps", "controllerrevisions.apps", "jobs.batch", "endpointslices.discovery.k8s.io",
		"leases.coordination.k8s.io", "ciliumendpoints.cilium.io", objects.Claims)
}

// cascade follows deletions through a graph.
type cascade struct {
	*Graph
	causes map[types.UID]*unstructured.Unstructured // of all that goes
	losses []Loss
}

func (g *Graph) cascade() *cascade {
	return &cascade{Graph: g, causes: map[types.UID]*unstructured.Unstructured{}}
}

func (c *cascade) add(o objects.Object, cause *unstructured.Unstructured, how string) {
	if c.causes[o.GetUID()] == nil {
		c.causes[o.GetUID()] = cause
		c.losses = append(c.losses, Loss{o, cause, how, c.isData(o)})
	}
}

// Deleting returns what goes along with the live objects, without these themselves.
func (g *Graph) Deleting(doomed []*unstructured.Unstructured) []Loss {
	c := g.cascade()
	for _, o := range doomed {
		c.causes[o.GetUID()] = o
	}
	return c.follow()
}

// follow applies the rules until nothing more goes. What is certain comes before what an operator may do.
func (c *cascade) follow() []Loss {
	for before := -1; before != len(c.losses); {
		before = len(c.losses)
		for _, o := range c.all {
			c.followOwners(o)
		}
		if before != len(c.losses) {
			continue
		}
		for _, o := range c.all {
			if cause := c.causes[o.GetUID()]; cause != nil {
				c.followControllers(o, cause)
			}
		}
	}
	return c.losses
}

// followOwners does as the garbage collector: an object goes with the last of its owners.
func (c *cascade) followOwners(o objects.Object) {
	var last *metav1.OwnerReference
	for _, owner := range o.GetOwnerReferences() {
		if c.causes[owner.UID] != nil {
			last = &owner
		} else if _, stays := c.byUID[owner.UID]; stays {
			return
		}
	}
	if last != nil {
		c.add(o, c.causes[last.UID], "is deleted with its owner "+last.Kind+" "+last.Name)
	}
}

// followControllers adds what goes with gone, although gone is not its owner.
func (c *cascade) followControllers(gone objects.Object, cause *unstructured.Unstructured) {
	var goes func(objects.Object) bool
	how := "is deleted with " + gone.String()
	switch {
	case gone.Is(objects.Namespaces):
		goes = func(o objects.Object) bool { return o.GetNamespace() == gone.GetName() }
	case gone.Is(objects.Definitions):
		goes = func(o objects.Object) bool { return o.Is(gone.GetName()) }
	case gone.Is(objects.Claims) && !gone.IsEphemeralClaim():
		how = "is erased with " + gone.String()
		goes = func(o objects.Object) bool {
			return o.Is(objects.Volumes) && o.Text("spec", "claimRef", "uid") == string(gone.GetUID()) &&
				o.Text("spec", "persistentVolumeReclaimPolicy") != string(corev1.PersistentVolumeReclaimRetain)
		}
	case gone.Is(statefulSets) && gone.Text("spec", retention, "whenDeleted") == deleteClaims: // its claims may not name it yet
		goes = func(o objects.Object) bool { return ordinalOf(o, gone.Unstructured) >= 0 }
	case IsCustom(gone.Resource.Group):
		how = "may be deleted by the operator of " + gone.String()
		goes = c.claimsOf(gone)
	default:
		return
	}
	for _, o := range c.all {
		if goes(o) {
			c.add(o, cause, how)
		}
	}
}

// claimsOf recognises the claims of a custom resource. Some operators delete them without owning them:
// those of the resource's pods, or those that are labelled with its name.
func (g *Graph) claimsOf(custom objects.Object) func(objects.Object) bool {
	mounted := map[string]bool{}
	var sets []objects.Object
	for _, o := range g.all {
		switch {
		case o.Is(statefulSets) && g.descends(o, custom):
			sets = append(sets, o)
		case o.Is(pods) && g.descends(o, custom):
			for _, volume := range mapsAt(o.Object, "spec", "volumes") {
				claim, _, _ := unstructured.NestedString(volume, "persistentVolumeClaim", "claimName")
				mounted[o.GetNamespace()+"/"+claim] = true
			}
		}
	}
	return func(o objects.Object) bool {
		if !o.Is(objects.Claims) || o.IsEphemeralClaim() {
			return false
		}
		return labelledFor(o, custom) || g.descends(o, custom) || mounted[o.GetNamespace()+"/"+o.GetName()] ||
			slices.ContainsFunc(sets, func(set objects.Object) bool { return ordinalOf(o, set.Unstructured) >= 0 })
	}
}

// labelledFor reports whether a claim's labels tie it to a custom resource. Everything of a chart shares the
// common labels, its ServiceMonitor too, so these count only for a resource that has a finalizer.
func labelledFor(claim, custom objects.Object) bool {
	if claim.GetNamespace() != custom.GetNamespace() || len(claim.GetOwnerReferences()) > 0 {
		return false
	}
	for label, value := range claim.GetLabels() {
		common := label == "app" || label == "release" || strings.HasPrefix(label, "app.kubernetes.io/")
		if value == custom.GetName() && (!common || len(custom.GetFinalizers()) > 0) {
			return true
		}
	}
	return false
}

// descends reports whether ancestor owns o, directly or through others.
func (g *Graph) descends(o, ancestor objects.Object) bool {
	seen := map[types.UID]bool{}
	for next := o.GetOwnerReferences(); len(next) > 0; next = next[1:] {
		uid := next[0].UID
		if uid == ancestor.GetUID() {
			return true
		}
		if owner, listed := g.byUID[uid]; listed && !seen[uid] {
			seen[uid], next = true, append(next, owner.GetOwnerReferences()...)
		}
	}
	return false
}

// IsPodNetwork reports whether an object is a DaemonSet that sets up the hosts' CNI configuration.
func IsPodNetwork(o *unstructured.Unstructured) bool {
	return o.GetKind() == "DaemonSet" && slices.ContainsFunc(mapsAt(o.Object, "spec", "template", "spec", "volumes"), func(volume map[string]any) bool {
		dir, _, _ := unstructured.NestedString(volume, "hostPath", "path")
		return slices.Contains([]string{"/etc/cni", "/etc/cni/net.d", "/opt/cni", "/opt/cni/bin"}, path.Clean(dir))
	})
}

// mapsAt returns the items of a list of objects.
func mapsAt(object map[string]any, fields ...string) (items []map[string]any) {
	value, _, _ := unstructured.NestedFieldNoCopy(object, fields...)
	all, _ := value.([]any)
	for _, item := range all {
		if m, ok := item.(map[string]any); ok {
			items = append(items, m)
		}
	}
	return items
}
