package admission

import (
	"context"
	"fmt"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
)

// Mutating names the webhooks that may change an object of the core group when it is updated.
func Mutating(ctx context.Context, client *kube.Client, resource string) (names []string, _ error) {
	list, err := client.AdmissionregistrationV1().MutatingWebhookConfigurations().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("listing admission webhooks: %w", err)
	}
	for _, c := range list.Items {
		for _, w := range c.Webhooks {
			if (Webhook{rules: w.Rules}).Intercepts(admissionv1.Update, "", resource) {
				names = append(names, w.Name)
			}
		}
	}
	return names, nil
}
