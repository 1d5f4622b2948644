package dependents

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/kube/objects"
)

// A StatefulSet's policy for its claims.
const (
	retention    = "persistentVolumeClaimRetentionPolicy"
	deleteClaims = "Delete"
)

// Change is a live object, and what is about to be written over it.
type Change struct {
	Live, Wanted *unstructured.Unstructured
	// Manager is the field manager of a server-side apply, or "" if Wanted replaces the object.
	Manager string
	// Replicas is the path of a custom resource's size, from its definition's scale subresource; nil if it has none.
	Replicas []string
}

// after returns the object that has a field's value once the change is made. A server-side apply
// keeps an omitted field, unless the same manager had set it.
func (c Change) after(fields ...string) map[string]any {
	if _, stated, _ := unstructured.NestedFieldNoCopy(c.Wanted.Object, fields...); stated || c.Manager == "" {
		return c.Wanted.Object
	}
	marks := strings.Fields("f:" + strings.Join(fields, " f:"))
	for _, entry := range c.Live.GetManagedFields() {
		var set map[string]any
		if entry.Manager != c.Manager || entry.FieldsV1 == nil || json.Unmarshal(entry.FieldsV1.GetRawBytes(), &set) != nil {
			continue
		}
		if _, ours, _ := unstructured.NestedFieldNoCopy(set, marks...); ours {
			return c.Wanted.Object
		}
	}
	return c.Live.Object
}

// numbers returns a field's value before and after the change.
func (c Change) numbers(fallback int, fields ...string) (before, after int) {
	return Number(c.Live.Object, fallback, fields...), Number(c.after(fields...), fallback, fields...)
}

func (c Change) texts(fields ...string) (before, after string) {
	before, _, _ = unstructured.NestedString(c.Live.Object, fields...)
	after, _, _ = unstructured.NestedString(c.after(fields...), fields...)
	return before, after
}

// Number reads an integer field, whether its decoder made it an int64 or a float64.
func Number(object map[string]any, fallback int, fields ...string) int {
	switch value, _, _ := unstructured.NestedFieldNoCopy(object, fields...); n := value.(type) {
	case int64:
		return int(n)
	case float64:
		return int(n)
	}
	return fallback
}

// MayBeRisky reports whether changing an object of this kind can ever be Risky.
func MayBeRisky(o *unstructured.Unstructured) bool {
	return o.GetKind() == "StatefulSet" || o.GetKind() == "PersistentVolume" || IsCustom(o.GroupVersionKind().Group)
}

// Risky reports whether the change can delete data. It needs no graph, so that harmless changes cost no listing.
func (c Change) Risky() bool {
	switch c.Live.GetKind() {
	case "StatefulSet":
		had, has := c.numbers(1, "spec", "replicas")
		began, begins := c.numbers(0, "spec", "ordinals", "start")
		_, policy := c.texts("spec", retention, "whenScaled")
		if policy == deleteClaims && (begins > began || begins+has < began+had) { // if not, it may be a custom kind of that name
			return true
		}
	case "PersistentVolume":
		state, _, _ := unstructured.NestedString(c.Live.Object, "status", "phase")
		was, is := c.texts("spec", "persistentVolumeReclaimPolicy")
		return state == string(corev1.VolumeReleased) && is != was && is != "" && is != string(corev1.PersistentVolumeReclaimRetain)
	}
	if c.Replicas == nil {
		return false
	}
	had, has := c.numbers(1, c.Replicas...)
	return has < had
}

// Changing returns what goes because of a change.
func (g *Graph) Changing(change Change) []Loss {
	live, listed := g.byUID[change.Live.GetUID()]
	if !listed || !change.Risky() {
		return nil
	}
	c, goes, how := g.cascade(), g.claimsOf(live), "may be deleted by the operator of "+live.String()+", which is scaled down"
	switch {
	case live.Is(objects.Volumes):
		how = "is erased: it has no claim, and is no longer set to Retain"
		goes = func(o objects.Object) bool { return o.GetUID() == live.GetUID() }
	case live.Is(statefulSets):
		how = fmt.Sprintf("is deleted, because %s is scaled down and has whenScaled: Delete", live)
		_, replicas := change.numbers(1, "spec", "replicas")
		_, first := change.numbers(0, "spec", "ordinals", "start")
		goes = func(o objects.Object) bool {
			n := ordinalOf(o, live.Unstructured)
			return n >= 0 && (n < first || n >= first+replicas)
		}
	}
	for _, o := range g.all {
		if goes(o) {
			c.add(o, change.Live, how)
		}
	}
	return c.follow()
}

// ordinalOf returns the number of the StatefulSet's pod that a claim was made for, or -1.
func ordinalOf(claim objects.Object, set *unstructured.Unstructured) int {
	if !claim.Is(objects.Claims) || claim.GetNamespace() != set.GetNamespace() {
		return -1
	}
	for _, template := range mapsAt(set.Object, "spec", "volumeClaimTemplates") {
		name, _, _ := unstructured.NestedString(template, "metadata", "name")
		if rest, ok := strings.CutPrefix(claim.GetName(), name+"-"+set.GetName()+"-"); ok {
			if n, err := strconv.Atoi(rest); err == nil {
				return n
			}
		}
	}
	return -1
}
