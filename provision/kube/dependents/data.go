package dependents

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/kube/objects"
)

// IsStorage reports whether objects of a kind stand for stored data.
func IsStorage(kind string) bool {
	return slices.Contains([]string{"PersistentVolumeClaim", "PersistentVolume", "VolumeSnapshot", "VolumeSnapshotContent"}, kind)
}

func (g *Graph) isData(o objects.Object) bool {
	return IsStorage(o.GetKind()) && !o.IsEphemeralClaim() || g.Guards(o.Unstructured)
}

// replaceable are the types of Secret that never unlock data.
var replaceable = []corev1.SecretType{
	corev1.SecretTypeServiceAccountToken, corev1.SecretTypeBootstrapToken, corev1.SecretTypeDockercfg, corev1.SecretTypeDockerConfigJson,
}

// Guards reports whether an object is a Secret without which data may be unreadable. Nothing records which
// password belongs to which volume, so every Secret counts in a namespace that has one.
func (g *Graph) Guards(o *unstructured.Unstructured) bool {
	secret := objects.Object{Unstructured: o}
	if o.GetKind() != "Secret" || o.GetAPIVersion() != "v1" || slices.Contains(replaceable, corev1.SecretType(secret.Text("type"))) {
		return false
	}
	return slices.ContainsFunc(g.all, func(other objects.Object) bool {
		beside := other.GetNamespace() == o.GetNamespace()
		switch {
		case other.Is(objects.Volumes): // it may have outlived its claim
			retained := other.Text("spec", "persistentVolumeReclaimPolicy") == string(corev1.PersistentVolumeReclaimRetain)
			return retained && other.Text("spec", "claimRef", "namespace") == o.GetNamespace() || namesSecret(other.Object["spec"], o.GetName(), false)
		case other.Is(storageClasses):
			return namesSecret(other.Object["parameters"], o.GetName(), false)
		case other.Is(pods):
			return beside && storesWithoutClaim(other) && namesSecret(other.Object["spec"], o.GetName(), false)
		}
		return beside && IsStorage(other.GetKind()) && !other.IsEphemeralClaim()
	})
}

// storesWithoutClaim reports whether a pod names lasting storage itself.
func storesWithoutClaim(pod objects.Object) bool {
	return slices.ContainsFunc(mapsAt(pod.Object, "spec", "volumes"), func(volume map[string]any) bool {
		return slices.ContainsFunc([]string{"hostPath", "nfs", "iscsi", "fc"}, func(source string) bool { return volume[source] != nil })
	})
}

// namesSecret searches JSON for the name, in or below a field that has "secret" in its own name. Kubernetes
// has some twenty such fields, and CSI drivers add theirs.
func namesSecret(value any, name string, below bool) bool {
	switch v := value.(type) {
	case string:
		return below && v == name
	case []any:
		return slices.ContainsFunc(v, func(item any) bool { return namesSecret(item, name, below) })
	case map[string]any:
		for field, item := range v {
			if namesSecret(item, name, below || strings.Contains(strings.ToLower(field), "secret")) {
				return true
			}
		}
	}
	return false
}
