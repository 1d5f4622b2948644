package sim

import (
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// Guard names the namespace, the pod, the Service and the configuration of the webhook of GuardNodes.
const Guard = "node-policy"

// GuardNodes installs a tenant's webhook that fails closed, and sees every update of a Node. Its one pod
// tolerates the masters' taint. The pod ends with its host's power, and the next one needs a Node that takes pods.
func (w *World) GuardNodes() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.API.Set("namespaces", "", Guard, kubeapi.Object{})
	w.API.Set("replicasets", Guard, Guard, appsv1.ReplicaSet{})
	w.API.Set("services", Guard, Guard, corev1.Service{Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: 443}}}})
	w.API.Set("validatingwebhookconfigurations", "", Guard, admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
		Name: "nodes.policy.example.com", FailurePolicy: new(admissionv1.Fail),
		ClientConfig: admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: Guard, Name: Guard}},
		Rules: []admissionv1.RuleWithOperations{{
			Operations: []admissionv1.OperationType{admissionv1.Update},
			Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"nodes"}},
		}},
	}}})
	w.runGuard()
}

// runGuard is the controllers and the scheduler for the webhook's pod.
func (w *World) runGuard() {
	stored := w.API.Get("replicasets", Guard, Guard)
	if stored == nil || !w.takesWrites() {
		return
	}
	var pod corev1.Pod
	typed(w.API.Get("pods", Guard, Guard), &pod)
	if h := w.hosts[pod.Spec.NodeName]; h != nil && !h.off && pod.Annotations["boot"] == h.bootID() && w.nodeUID(h.name) != "" {
		return
	}
	var set appsv1.ReplicaSet
	typed(stored, &set)
	owner := metav1.NewControllerRef(&set, appsv1.SchemeGroupVersion.WithKind("ReplicaSet"))
	pod = corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": Guard}, OwnerReferences: []metav1.OwnerReference{*owner}}}
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Reason: corev1.PodReasonUnschedulable, Message: "0 nodes are available"}}
	slice := discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{discoveryv1.LabelServiceName: Guard}}}
	if open := slices.DeleteFunc(w.sorted(), func(h *Host) bool { return !h.takesPods() }); len(open) > 0 {
		h := open[len(open)-1] // a worker, if there is one
		pod.Spec.NodeName, pod.Annotations = h.name, map[string]string{"boot": h.bootID()}
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
		slice.Endpoints = []discoveryv1.Endpoint{{NodeName: new(h.name), TargetRef: &corev1.ObjectReference{Kind: "Pod", Namespace: Guard, Name: Guard}}}
	}
	w.API.Set("pods", Guard, Guard, pod)
	w.API.Set("endpointslices", Guard, Guard, slice)
}

func (h *Host) takesPods() bool {
	if !h.active(kubeletUnit) || !h.active(containerdUnit) {
		return false
	}
	spec, registered := h.w.API.Get("nodes", "", h.name)["spec"].(kubeapi.Object)
	return registered && spec["unschedulable"] != true
}
