package admission

import (
	"context"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ha-install/ha-install/provision/kube"
)

// OnlyNode returns the node of all pods that serve the webhook, or "" if there are several.
func (w Webhook) OnlyNode() (node string) {
	for _, e := range w.serving {
		if e.NodeName == nil || node != "" && node != *e.NodeName {
			return ""
		}
		node = *e.NodeName
	}
	return node
}

// GuardsItself reports whether the webhook must admit its own pods. Once all of them are gone, no
// new one can be created. It does not evaluate match conditions, and takes them for an exemption.
func (w Webhook) GuardsItself(ctx context.Context, client *kube.Client) (bool, error) {
	if w.conditional || len(w.serving) == 0 || w.serving[0].TargetRef == nil || !w.Intercepts(admissionv1.Create, "", "pods") {
		return false, nil
	}
	namespace, err := client.CoreV1().Namespaces().Get(ctx, w.service.Namespace, metav1.GetOptions{})
	if err != nil || !selects(w.namespaces, namespace.Labels) {
		return false, err
	}
	pod, err := client.CoreV1().Pods(w.service.Namespace).Get(ctx, w.serving[0].TargetRef.Name, metav1.GetOptions{})
	return err == nil && selects(w.objects, pod.Labels), err
}

func selects(selector *metav1.LabelSelector, set labels.Set) bool {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	return selector == nil || err == nil && parsed.Matches(set)
}
