package sim

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

func outOfService(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeOutOfService })
}

// OutOfService returns the Nodes that have that taint.
func (w *World) OutOfService() []string { return taintedNodes(w.API) }

func taintedNodes(api *kubeapi.Server) (names []string) {
	for _, name := range api.Names("nodes") {
		node := api.Peek("nodes", "", name[1:])
		if spec, _ := node["spec"].(kubeapi.Object); spec["taints"] == nil {
			continue
		}
		var n corev1.Node
		if typed(node, &n); outOfService(&n) {
			names = append(names, name[1:])
		}
	}
	return names
}

// followOutOfService simulates the controllers that read that taint. They begin to delete the Node's pods, which no
// kubelet finishes, and detach its volumes once the pods are gone. A volume with a finalizer has a driver that hangs.
func followOutOfService(api *kubeapi.Server) {
	for _, node := range taintedNodes(api) {
		if evictFrom(api, node) {
			continue
		}
		for _, name := range api.Names("volumeattachments") {
			var a storagev1.VolumeAttachment
			if typed(api.Peek("volumeattachments", "", name[1:]), &a); a.Spec.NodeName == node && len(a.Finalizers) == 0 {
				api.Remove("volumeattachments", "", name[1:])
			}
		}
	}
}

// evictFrom reports whether pods have yet to go. Static pods, those of DaemonSets and those with any toleration stay.
func evictFrom(api *kubeapi.Server, node string) (left bool) {
	for _, path := range api.Names("pods") {
		namespace, name, _ := strings.Cut(path, "/")
		pod := api.Peek("pods", namespace, name)
		if spec, _ := pod["spec"].(kubeapi.Object); spec["nodeName"] != node || spec["tolerations"] != nil {
			continue
		}
		var p corev1.Pod
		typed(pod, &p)
		if owner := metav1.GetControllerOf(&p); mirror(api, namespace, name) || owner != nil && owner.Kind == "DaemonSet" {
			continue
		}
		left = true
		if p.DeletionTimestamp == nil {
			p.DeletionTimestamp = &metav1.Time{Time: time.Now()}
			api.Set("pods", namespace, name, p)
		}
	}
	return left
}
