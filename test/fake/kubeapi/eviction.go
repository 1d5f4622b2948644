package kubeapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// evict handles POST pods/NAME/eviction. A running pod under a PodDisruptionBudget is deleted
// only if the budget's status allows it, which uses up one disruption. Several matching budgets
// are an error. The test must set the status, as the disruption controller would.
func (s *Server) evict(w http.ResponseWriter, r *http.Request, at key) bool {
	body, err := read(r)
	if err != nil {
		status(w, http.StatusUnsupportedMediaType, "UnsupportedMediaType", err.Error())
		return false
	}
	var pod corev1.Pod
	if s.objects[at] == nil {
		status(w, http.StatusNotFound, "NotFound", fmt.Sprintf("pods %q not found", at.name))
		return false
	}
	if !s.admit(w, request{key: key{"pods/eviction", at.namespace, at.name}, op: admissionv1.Create, user: userOf(r)}) {
		return false
	}
	typed(s.objects[at], &pod)
	if waits := pod.Status.Phase == corev1.PodPending; !waits && pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed && pod.DeletionTimestamp == nil {
		if !s.spend(w, r, &pod) {
			return false
		}
	}
	if uid := field(body, "deleteOptions.preconditions.uid"); uid != "" && uid != string(pod.UID) {
		status(w, http.StatusConflict, "Conflict", "the UID in the precondition does not match the UID in record")
		return false
	}
	if !dryRun(r) {
		s.delete(at)
	}
	reply(w, http.StatusCreated, Object{"kind": "Status", "apiVersion": "v1", "status": "Success"})
	return true
}

// spend takes one disruption off the pod's budget, or answers why not.
func (s *Server) spend(w http.ResponseWriter, r *http.Request, pod *corev1.Pod) bool {
	var guards []key
	for k, o := range s.objects {
		if k.resource != "poddisruptionbudgets" || k.namespace != pod.Namespace {
			continue
		}
		var b policyv1.PodDisruptionBudget
		typed(o, &b)
		if selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector); err == nil && selector.Matches(labels.Set(pod.Labels)) {
			guards = append(guards, k)
		}
	}
	if len(guards) == 0 {
		return true
	}
	if len(guards) > 1 {
		status(w, http.StatusInternalServerError, "", "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.")
		return false
	}
	var b policyv1.PodDisruptionBudget
	typed(s.objects[guards[0]], &b)
	if b.Status.DisruptionsAllowed == 0 {
		why := fmt.Sprintf("The disruption budget %s needs %d healthy pods and has %d currently", b.Name, b.Status.DesiredHealthy, b.Status.CurrentHealthy)
		reply(w, http.StatusTooManyRequests, Object{
			"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": http.StatusTooManyRequests, "reason": "TooManyRequests",
			"message": "Cannot evict pod as it would violate the pod's disruption budget.",
			"details": Object{"causes": []Object{{"reason": policyv1.DisruptionBudgetCause, "message": why}}},
		})
		return false
	}
	if dryRun(r) {
		return true
	}
	o := copied(s.objects[guards[0]])
	o["status"].(Object)["disruptionsAllowed"] = float64(b.Status.DisruptionsAllowed - 1)
	s.store(guards[0], o)
	return true
}

// typed reads a stored object.
func typed(o Object, into any) {
	data, err := json.Marshal(o)
	if err == nil {
		err = json.Unmarshal(data, into)
	}
	if err != nil {
		panic(err)
	}
}

// evicted is the pod of an eviction's path.
func evicted(r *http.Request) (key, bool) {
	path, ok := strings.CutSuffix(r.URL.Path, "/eviction")
	if !ok || r.Method != http.MethodPost {
		return key{}, false
	}
	return parse(path)
}

// ending marks an object with finalizers as terminating and reports whether it has any. The
// test must remove such an object.
func (s *Server) ending(at key) bool {
	o := copied(s.objects[at])
	if o == nil {
		return false
	}
	meta := o["metadata"].(Object)
	if finalizers, _ := meta["finalizers"].([]any); len(finalizers) == 0 {
		return false
	}
	if meta["deletionTimestamp"] == nil {
		meta["deletionTimestamp"] = time.Now().UTC().Format(time.RFC3339)
		s.store(at, o)
	}
	return true
}
