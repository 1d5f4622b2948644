package kubeapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	fieldpath "k8s.io/apimachinery/pkg/util/validation/field"
)

func dryRun(r *http.Request) bool { return r.URL.Query().Get("dryRun") != "" }

// AdmitsPod reports whether a controller could create one more pod in the namespace.
func (s *Server) AdmitsPod(namespace string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.admit(httptest.NewRecorder(), request{key: key{resource: "pods", namespace: namespace}, op: admissionv1.Create})
}

// admit answers a request that admission refuses. It knows validating webhooks that fail closed
// and have no Service or no endpoint, and quotas on the number of pods.
func (s *Server) admit(w http.ResponseWriter, r request) bool {
	op, resource, namespace := r.op, r.resource, r.namespace
	for k, o := range s.objects {
		switch {
		case k.resource == "validatingwebhookconfigurations":
			var c admissionv1.ValidatingWebhookConfiguration
			typed(o, &c)
			if why := s.deadWebhook(c.Webhooks, r); why != "" {
				status(w, http.StatusInternalServerError, "InternalError", "Internal error occurred: "+why)
				return false
			}
		case k.resource == "resourcequotas" && k.namespace == namespace && resource == "pods" && op == admissionv1.Create:
			var q corev1.ResourceQuota
			typed(o, &q)
			most, limited := q.Spec.Hard[corev1.ResourcePods]
			if used := s.count("pods", namespace); limited && used >= most.Value() {
				status(w, http.StatusForbidden, "Forbidden",
					fmt.Sprintf(`pods "new" is forbidden: exceeded quota: %s, requested: pods=1, used: pods=%d, limited: pods=%d`, k.name, used, most.Value()))
				return false
			}
		}
	}
	return true
}

func (s *Server) deadWebhook(hooks []admissionv1.ValidatingWebhook, r request) string {
	for _, h := range hooks {
		service := h.ClientConfig.Service
		if service == nil || h.FailurePolicy != nil && *h.FailurePolicy == admissionv1.Ignore || !slices.ContainsFunc(h.Rules, r.fallsUnder) {
			continue
		}
		if why := s.whyDead(service); why != "" && !slices.ContainsFunc(h.MatchConditions, r.spares) {
			return fmt.Sprintf(`failed calling webhook %q: failed to call webhook: Post "https://%s.%s.svc:443/?timeout=10s": %s`, h.Name, service.Name, service.Namespace, why)
		}
	}
	return ""
}

func (r request) fallsUnder(rule admissionv1.RuleWithOperations) bool {
	return slices.Contains(rule.Resources, r.resource) && (slices.Contains(rule.Operations, r.op) || slices.Contains(rule.Operations, admissionv1.OperationAll))
}

// whyDead knows only the EndpointSlice that has the name of the Service. Without one, the Service answers.
func (s *Server) whyDead(service *admissionv1.ServiceReference) string {
	if s.objects[key{"services", service.Namespace, service.Name}] == nil {
		return fmt.Sprintf("service %q not found", service.Name)
	}
	if slice := s.objects[key{"endpointslices", service.Namespace, service.Name}]; slice != nil && slice["endpoints"] == nil {
		return fmt.Sprintf("no endpoints available for service %q", service.Name)
	}
	return ""
}

func (s *Server) count(resource, namespace string) (n int64) {
	for k := range s.objects {
		if k.resource == resource && k.namespace == namespace {
			n++
		}
	}
	return n
}

// mergePatch applies a JSON merge patch, in which null removes a field.
func mergePatch(into, patch Object) Object {
	if into == nil {
		into = Object{}
	}
	for k, v := range patch {
		switch v := v.(type) {
		case nil:
			delete(into, k)
		case Object:
			at, _ := into[k].(Object)
			if into[k] = mergePatch(at, v); k == "annotations" && len(into[k].(Object)) == 0 {
				delete(into, k) // the API server omits an empty map
			}
		default:
			into[k] = v
		}
	}
	return into
}

// write answers a request that creates or updates an object, and reports whether it stored it.
func (s *Server) write(w http.ResponseWriter, r *http.Request, at key, o Object) bool {
	op, code := admissionv1.Update, http.StatusOK
	if r.Method == http.MethodPost {
		op, code = admissionv1.Create, http.StatusCreated
	}
	if !s.admit(w, request{key: at, op: op, user: userOf(r), object: o, old: s.objects[at]}) {
		return false
	}
	if !dryRun(r) {
		o = s.store(at, o)
	}
	reply(w, code, o)
	return !dryRun(r)
}

// refusesChange answers a change of a Job's pods, which is the one immutable field that it knows.
func refusesChange(w http.ResponseWriter, at key, old, changed Object) bool {
	was, _, _ := unstructured.NestedFieldNoCopy(old, "spec", "template")
	is, _, _ := unstructured.NestedFieldNoCopy(changed, "spec", "template")
	if at.resource != "jobs" || old == nil || reflect.DeepEqual(was, is) {
		return false
	}
	refusal := apierrors.NewInvalid(schema.GroupKind{Group: "batch", Kind: "Job"}, at.name,
		fieldpath.ErrorList{fieldpath.Invalid(fieldpath.NewPath("spec", "template"), is, "field is immutable")}).Status()
	refusal.Kind, refusal.APIVersion = "Status", "v1"
	reply(w, int(refusal.Code), refusal)
	return true
}
