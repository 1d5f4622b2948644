package addons

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/software/addonsource"
)

// meeting is an object of an addon that the cluster has already.
type meeting struct {
	ref  ref
	live *unstructured.Unstructured
}

// findOwners notes the objects that an addon would take from somebody. had are those of its record before
// this run. keeps returns the objects that another addon will have afterwards.
func (c *cluster) findOwners(a *addonsource.Source, had []ref, i *impact, keeps func(addon string) []ref) {
	for _, m := range i.met {
		if m.ref.Kind == "Namespace" || slices.Contains(had, m.ref) { // a namespace is shared by its nature
			continue
		}
		owner := c.outsideOwner(a, m.live)
		for _, other := range slices.Sorted(maps.Keys(c.records)) {
			same := func(r ref) bool { return r.names(m.ref, m.live) }
			if other != a.Name && slices.ContainsFunc(keeps(other), same) {
				owner = "the addon " + other
			}
		}
		if owner != "" {
			i.taken = append(i.taken, kube.ObjectName(m.live)+" belongs to "+owner)
		}
	}
}

// names reports whether two refs are of one live object. If that has no namespace, each ref has its addon's.
func (r ref) names(other ref, live *unstructured.Unstructured) bool {
	return r.Group == other.Group && r.Kind == other.Kind && r.Name == other.Name && (r.Namespace == other.Namespace || live.GetNamespace() == "")
}

// outsideOwner names the Helm release or the GitOps controller whose marks an object has, or returns "".
func (c *cluster) outsideOwner(a *addonsource.Source, live *unstructured.Unstructured) string {
	labels, annotations := live.GetLabels(), live.GetAnnotations()
	release, home := annotations["meta.helm.sh/release-name"], annotations["meta.helm.sh/release-namespace"]
	application, _, _ := strings.Cut(annotations["argocd.argoproj.io/tracking-id"], ":")
	switch {
	case labels["kustomize.toolkit.fluxcd.io/name"] != "":
		return "Flux's Kustomization " + labels["kustomize.toolkit.fluxcd.io/name"]
	case labels["helm.toolkit.fluxcd.io/name"] != "":
		return "Flux's HelmRelease " + labels["helm.toolkit.fluxcd.io/name"]
	case application != "":
		return "Argo CD's application " + application
	case release == "", release == a.Name && home == a.Home(), c.records[release].Release.Namespace == home && home != "":
		return ""
	}
	return "the Helm release " + home + "/" + release
}

// byHand reports whether a field manager is a program that people run.
func byHand(e metav1.ManagedFieldsEntry) bool {
	return slices.ContainsFunc([]string{"kubectl", "k9s", "oc", "headlamp", "dashboard", "node-fetch", "curl"}, func(program string) bool {
		return e.Manager == program || strings.HasPrefix(e.Manager, program+"-")
	})
}

// ourFields sums up which fields of an object ha-install manages. Whoever changes or deletes one takes it
// out of them, so the sum shows that without a rendering.
func ourFields(live *unstructured.Unstructured) string {
	if e := ourEntry(live); e.FieldsV1 != nil {
		return fmt.Sprintf("%.6x", sha256.Sum256(e.FieldsV1.GetRawBytes()))
	}
	return ""
}

func ourEntry(live *unstructured.Unstructured) metav1.ManagedFieldsEntry {
	for _, e := range live.GetManagedFields() {
		if e.Manager == kube.FieldManager && e.Operation == metav1.ManagedFieldsOperationApply {
			return e
		}
	}
	return metav1.ManagedFieldsEntry{}
}

// changedByHand reports whether an object has lost fields since the addon was applied, and not to a
// controller or to another addon. Deleting a field leaves no manager behind.
func (c *cluster) changedByHand(r record, of ref, live *unstructured.Unstructured) bool {
	if was := r.Fields[of.String()]; was == "" || was == ourFields(live) {
		return false
	}
	addons := 0
	for _, other := range c.records {
		if slices.ContainsFunc(other.Objects, func(o ref) bool { return o.names(of, live) }) {
			addons++
		}
	}
	if addons > 1 {
		return false
	}
	applied := ourEntry(live).Time
	since := slices.DeleteFunc(live.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
		return e.Manager == kube.FieldManager || e.Subresource == "status" || e.Time.Before(applied) || e.Manager == "before-first-apply"
	})
	return len(since) == 0 || slices.ContainsFunc(since, byHand)
}

// rememberFields must follow the last apply of the objects. live are in their order. The pod network is
// left out, because the migrations edit it.
func (r *record) rememberFields(live []*unstructured.Unstructured) {
	r.Fields = map[string]string{}
	for n, o := range live {
		if o != nil && !r.Network && o.GetKind() != "Job" && ourFields(o) != "" { // a Job is not worth running again
			r.Fields[r.Objects[n].String()] = ourFields(o)
		}
	}
}
