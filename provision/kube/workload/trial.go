package workload

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ha-install/ha-install/provision/kube"
)

// Refusal is the API server's answer to a request that it would not admit.
type Refusal struct {
	Message string
	// Certain is false if the real request may differ from our dry run, and pass.
	Certain bool
}

const webhookFailed = "failed calling webhook"

// WebhookFailed reports whether the cause is a webhook that did not answer.
func (r *Refusal) WebhookFailed() bool { return strings.Contains(r.Message, webhookFailed) }

// Refused sorts the error of a dry run: it is a refusal, or the question stays open. exact says
// that the real request is the same.
func Refused(err error, exact bool) (*Refusal, error) {
	var answer apierrors.APIStatus
	if !errors.As(err, &answer) {
		return nil, err
	}
	message := strings.TrimPrefix(answer.Status().Message, "Internal error occurred: ")
	message = generatedName.ReplaceAllString(message, "")
	switch code := answer.Status().Code; {
	case strings.Contains(message, webhookFailed):
		return &Refusal{message, true}, nil
	case apierrors.IsNotFound(err), apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		return nil, nil // the object or its namespace is on its way out
	case strings.Contains(message, "denied"): // by a webhook or a policy, which may look at anything
		return &Refusal{message, exact}, nil
	case code == http.StatusForbidden:
		return &Refusal{message, true}, nil
	case code == http.StatusBadRequest, code == http.StatusUnprocessableEntity:
		return &Refusal{message, false}, nil
	}
	return nil, err
}

// generatedName begins a refusal with a name that no pod has, and that differs each time.
var generatedName = regexp.MustCompile(`^pods "[^"]*" is forbidden: `)

// TryPod asks whether the API server would admit a pod of the template. It stores nothing.
func TryPod(ctx context.Context, client *kube.Client, owner metav1.OwnerReference, namespace string, t corev1.PodTemplateSpec, exact bool) (*Refusal, error) {
	pod := &corev1.Pod{Spec: t.Spec, ObjectMeta: metav1.ObjectMeta{
		GenerateName: owner.Name + "-", Labels: t.Labels, Annotations: t.Annotations, OwnerReferences: []metav1.OwnerReference{owner},
	}}
	_, err := client.CoreV1().Pods(namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	return Refused(err, exact)
}

// TryReplacement asks whether the controller of a pod could create another once that pod is gone.
// It returns nil for a pod that nothing replaces.
func TryReplacement(ctx context.Context, client *kube.Client, p *corev1.Pod) (*Refusal, error) {
	c, ok := ControllerOf(p)
	if !ok {
		return nil, nil
	}
	refusal, err := tryCopy(ctx, client, p) // one request, and enough if it passes
	if refusal.AfterDeletion() != nil && c.builtIn() {
		var object *unstructured.Unstructured
		if object, err = c.read(ctx, client); object == nil {
			return nil, err
		}
		refusal, err = tryTemplate(ctx, client, object)
	}
	return refusal.AfterDeletion(), err
}

// AfterDeletion returns what is left of a pod's refusal once the pod that it replaces is gone.
func (r *Refusal) AfterDeletion() *Refusal {
	if r == nil || quotaIsOnlyFull(r.Message) {
		return nil
	}
	return r
}

// tryCopy tries a pod like p. Admission has changed p already, and may refuse to do so twice.
func tryCopy(ctx context.Context, client *kube.Client, p *corev1.Pod) (*Refusal, error) {
	t := corev1.PodTemplateSpec{ObjectMeta: p.ObjectMeta, Spec: *p.Spec.DeepCopy()}
	t.Spec.NodeName, t.Spec.EphemeralContainers = "", nil
	t.Spec.Priority, t.Spec.PreemptionPolicy, t.Spec.Overhead = nil, nil, nil
	return TryPod(ctx, client, *metav1.GetControllerOf(p), p.Namespace, t, false)
}

// tryTemplate tries the next pod of a built-in controller.
func tryTemplate(ctx context.Context, client *kube.Client, object *unstructured.Unstructured) (*Refusal, error) {
	var spec appsv1.StatefulSetSpec // the other kinds have the same template, and no claims
	fields, _ := object.Object["spec"].(map[string]any)
	fields = map[string]any{"template": fields["template"], "volumeClaimTemplates": fields["volumeClaimTemplates"]}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(fields, &spec); err != nil {
		return nil, err
	}
	for _, claim := range spec.VolumeClaimTemplates {
		spec.Template.Spec.Volumes = append(spec.Template.Spec.Volumes, corev1.Volume{Name: claim.Name, VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: claim.Name + "-" + object.GetName() + "-0"},
		}})
	}
	return TryPod(ctx, client, *metav1.NewControllerRef(object, object.GroupVersionKind()), object.GetNamespace(), spec.Template, true)
}

// quotaRefusal is how the quota's admission plugin refuses. It lists only the exceeded resources.
var quotaRefusal = regexp.MustCompile(`exceeded quota: .*, used: (\S+), limited: (\S+)$`)

// quotaIsOnlyFull reports whether a quota refuses one pod more, but holds those that exist. An
// evicted pod then frees the space for its replacement.
func quotaIsOnlyFull(message string) bool {
	m := quotaRefusal.FindStringSubmatch(message)
	if m == nil {
		return false
	}
	limited := quantities(m[2])
	for name, used := range quantities(m[1]) {
		if limit := limited[name]; used.Cmp(limit) > 0 || limit.IsZero() {
			return false
		}
	}
	return true
}

// quantities reads "pods=2,requests.cpu=500m".
func quantities(list string) map[string]resource.Quantity {
	all := map[string]resource.Quantity{}
	for item := range strings.SplitSeq(list, ",") {
		name, value, _ := strings.Cut(item, "=")
		all[name], _ = resource.ParseQuantity(value) // the API server wrote it
	}
	return all
}
