package sim

import (
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// AddTenant starts a ReplicaSet in a namespace of the same name. Its pods have the label app=name.
func (w *World) AddTenant(name string, pods int32) {
	w.API.Set("namespaces", "", name, kubeapi.Object{})
	w.API.Set("replicasets", name, name, appsv1.ReplicaSet{Spec: appsv1.ReplicaSetSpec{Replicas: &pods}})
	w.Reconcile()
}

// Reconcile runs the tenants' controllers after a test has changed objects.
func (w *World) Reconcile() { replicate(w.API) }

// TenantPods returns the nodes of a tenant's ready pods, sorted.
func (w *World) TenantPods(name string) (nodes []string) {
	for _, p := range podsOf(w.API, name) {
		if ready(&p) {
			nodes = append(nodes, p.Spec.NodeName)
		}
	}
	slices.Sort(nodes)
	return nodes
}

func podsOf(api *kubeapi.Server, namespace string) (pods []corev1.Pod) {
	for _, name := range api.Names("pods") {
		if name, here := strings.CutPrefix(name, namespace+"/"); here {
			var p corev1.Pod
			typed(api.Peek("pods", namespace, name), &p)
			pods = append(pods, p)
		}
	}
	return pods
}

// replicate simulates the ReplicaSet controller and the scheduler for tenants. A pod is ready as
// soon as a worker takes it.
func replicate(api *kubeapi.Server) {
	for _, name := range api.Names("replicasets") {
		namespace, name, _ := strings.Cut(name, "/")
		var set appsv1.ReplicaSet
		if typed(api.Peek("replicasets", namespace, name), &set); name != namespace || set.Spec.Replicas == nil {
			continue // not of AddTenant
		}
		owner := metav1.NewControllerRef(&set, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))
		for i := len(podsOf(api, namespace)); i < int(*set.Spec.Replicas) && api.AdmitsPod(namespace); i++ {
			pod := name + "-x"
			for api.Peek("pods", namespace, pod) != nil {
				pod += "x"
			}
			api.Set("pods", namespace, pod, corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": name}, OwnerReferences: []metav1.OwnerReference{*owner}}})
		}
		workers := schedulableWorkers(api)
		for i, p := range podsOf(api, namespace) {
			switch {
			case p.Spec.NodeName != "":
				continue
			case len(workers) == 0:
				p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable, Message: "0 nodes are available"}}
			default:
				p.Spec.NodeName = workers[i%len(workers)]
				p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
			}
			api.Set("pods", namespace, p.Name, p)
		}
		countDisruptions(api, namespace)
	}
}

func schedulableWorkers(api *kubeapi.Server) (names []string) {
	for _, name := range api.Names("nodes") {
		var n corev1.Node
		typed(api.Peek("nodes", "", name[1:]), &n)
		if _, master := n.Labels["node-role.kubernetes.io/control-plane"]; !master && !n.Spec.Unschedulable && !outOfService(&n) {
			names = append(names, n.Name)
		}
	}
	return names
}
