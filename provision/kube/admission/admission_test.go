package admission

import (
	"net/http"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

func rule(op admissionv1.OperationType, group string, resources ...string) []admissionv1.RuleWithOperations {
	return []admissionv1.RuleWithOperations{{Operations: []admissionv1.OperationType{op}, Rule: admissionv1.Rule{APIGroups: []string{group}, Resources: resources}}}
}

func TestDeadWebhooks(t *testing.T) {
	onPort := func(port int32) *corev1.ServiceSpec {
		return &corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: port}}}
	}
	for name, row := range map[string]struct {
		edit     func(*admissionv1.MutatingWebhook)
		service  *corev1.ServiceSpec
		endpoint *discoveryv1.EndpointConditions
		want     string // the end of its sentence, and what to run
	}{
		"no Service": {want: "does not exist; kubectl get mutatingwebhookconfiguration policy -o yaml >>mutatingwebhookconfiguration-policy.yaml && " +
			"kubectl delete mutatingwebhookconfiguration policy"},
		"no endpoints":                 {service: onPort(443), want: "has no ready pod; kubectl -n shop describe service hook"},
		"an endpoint that is unready":  {service: onPort(443), endpoint: &discoveryv1.EndpointConditions{Ready: new(false)}, want: "has no ready pod; kubectl -n shop describe service hook"},
		"another port":                 {service: onPort(80), endpoint: &discoveryv1.EndpointConditions{}, want: "has no port 443; kubectl -n shop describe service hook"},
		"a ready endpoint":             {service: onPort(443), endpoint: &discoveryv1.EndpointConditions{Ready: new(true)}},
		"terminating, but serving":     {service: onPort(443), endpoint: &discoveryv1.EndpointConditions{Ready: new(false), Serving: new(true)}},
		"an external name":             {service: &corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName}},
		"it fails open":                {edit: func(w *admissionv1.MutatingWebhook) { w.FailurePolicy = new(admissionv1.Ignore) }},
		"it intercepts nothing":        {edit: func(w *admissionv1.MutatingWebhook) { w.Rules = nil }},
		"only the API server knows it": {edit: func(w *admissionv1.MutatingWebhook) { w.ClientConfig.Service = nil }},
	} {
		api := kubeapi.New()
		hook := admissionv1.MutatingWebhook{Name: "pods.example.com", Rules: rule(admissionv1.Create, "", "pods")}
		hook.ClientConfig.Service = &admissionv1.ServiceReference{Namespace: "shop", Name: "hook"}
		if row.edit != nil {
			row.edit(&hook)
		}
		api.Set("mutatingwebhookconfigurations", "", "policy", admissionv1.MutatingWebhookConfiguration{Webhooks: []admissionv1.MutatingWebhook{hook}})
		if row.service != nil {
			api.Set("services", "shop", "hook", corev1.Service{Spec: *row.service})
		}
		if row.endpoint != nil {
			api.Set("endpointslices", "shop", "hook-1", discoveryv1.EndpointSlice{
				ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{discoveryv1.LabelServiceName: "hook"}},
				Endpoints:  []discoveryv1.Endpoint{{Conditions: *row.endpoint}},
			})
		}
		dead, err := DeadWebhooks(t.Context(), &kube.Client{Interface: api.Clientset()})
		got := ""
		for _, w := range dead {
			got += strings.TrimPrefix(w.String(), "the webhook pods.example.com (MutatingWebhookConfiguration policy) rejects requests for pods: its Service shop/hook ") + "; " + w.Fix()
		}
		if err != nil || got != row.want {
			t.Errorf("%s: %q, %v; want %q", name, got, err, row.want)
		}
	}
}

func TestWebhooksThatCannotBeListedAreAnError(t *testing.T) {
	api := kubeapi.New()
	api.Fail("GET validatingwebhookconfigurations", http.StatusForbidden)
	if _, err := DeadWebhooks(t.Context(), &kube.Client{Interface: api.Clientset()}); err == nil {
		t.Error("no error")
	}
}

func TestIntercepts(t *testing.T) {
	for _, row := range []struct {
		rules    []admissionv1.RuleWithOperations
		resource string
		want     bool
	}{
		{rule("CREATE", "", "pods"), "pods", true},
		{rule("UPDATE", "", "pods"), "pods", false},
		{rule("CREATE", "apps", "pods"), "pods", false},
		{rule("*", "*", "*"), "pods", true},
		{rule("*", "*", "*"), "pods/eviction", false},
		{rule("*", "*", "*/*"), "pods/eviction", true},
		{rule("*", "", "nodes", "pods/*"), "pods/eviction", true},
	} {
		if got := (Webhook{rules: row.rules}).Intercepts(admissionv1.Create, "", row.resource); got != row.want {
			t.Errorf("%v on %s: %t", row.rules, row.resource, got)
		}
	}
}

func TestUnavailableAPIs(t *testing.T) {
	api := kubeapi.New()
	set := func(name string, service kubeapi.Object, status, reason string) {
		api.Set("apiservices", "", name, kubeapi.Object{
			"spec":   kubeapi.Object{"service": service},
			"status": kubeapi.Object{"conditions": []kubeapi.Object{{"type": "Available", "status": status, "reason": reason}}},
		})
	}
	service := kubeapi.Object{"namespace": "shop", "name": "api"}
	set("v1.apps", nil, "True", "Local")
	set("v1.fine.example.com", service, "True", "Passed")
	set("v1.gone.example.com", service, "False", "ServiceNotFound")
	down, err := UnavailableAPIs(t.Context(), &kube.Client{Interface: api.Clientset()})
	if err != nil || len(down) != 1 || !strings.HasSuffix(down[0].Fix(), ".yaml && kubectl delete apiservice v1.gone.example.com") ||
		!strings.Contains(down[0].String(), "shop/api") {
		t.Errorf("%v, %v", down, err)
	}
}

func TestAWebhookThatGuardsItself(t *testing.T) {
	exempt := func(label string) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: label, Operator: metav1.LabelSelectorOpDoesNotExist}}}
	}
	api := kubeapi.New()
	api.Set("namespaces", "", "shop", corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"system": ""}}})
	api.Set("pods", "shop", "hook", corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"hook": ""}}})
	for name, row := range map[string]struct {
		edit func(*Webhook)
		want bool
	}{
		"it intercepts all pods":  {func(*Webhook) {}, true},
		"others are exempt":       {func(w *Webhook) { w.namespaces, w.objects = exempt("other"), exempt("other") }, true},
		"its namespace is exempt": {func(w *Webhook) { w.namespaces = exempt("system") }, false},
		"its pods are exempt":     {func(w *Webhook) { w.objects = exempt("hook") }, false},
		"it intercepts no pods":   {func(w *Webhook) { w.rules = rule("*", "", "services") }, false},
		"it has a second node":    {func(w *Webhook) { w.serving = append(w.serving, discoveryv1.Endpoint{NodeName: new("w-2")}) }, false},
	} {
		w := Webhook{
			service: admissionv1.ServiceReference{Namespace: "shop"}, rules: rule("CREATE", "", "pods"),
			serving: []discoveryv1.Endpoint{{NodeName: new("w-1"), TargetRef: &corev1.ObjectReference{Name: "hook"}}},
		}
		row.edit(&w)
		guards, err := w.GuardsItself(t.Context(), &kube.Client{Interface: api.Clientset()})
		if got := guards && w.OnlyNode() == "w-1"; got != row.want || err != nil {
			t.Errorf("%s: %t, %v", name, got, err)
		}
	}
}
