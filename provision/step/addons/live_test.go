package addons

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/software/helm"
)

func TestDroppedFields(t *testing.T) {
	const value = "{spec: {size: 1, backup: {to: s3}, users: [{name: a, role: b}], labels: {x: {deep: 1}}}}"
	for spec, want := range map[string]string{
		"x-kubernetes-preserve-unknown-fields: true":                                                         "",
		"x-kubernetes-preserve-unknown-fields: true, properties: {backup: {}}":                               "spec.backup.to",
		"x-kubernetes-preserve-unknown-fields: true, properties: {users: {items: {properties: {name: {}}}}}": "spec.users[].role",
		"properties: {size: {}}": "spec.backup spec.labels spec.users",
		"x-kubernetes-preserve-unknown-fields: true, properties: {labels: {additionalProperties: {properties: {deep: {}}}}}": "",
		"x-kubernetes-preserve-unknown-fields: true, properties: {labels: {additionalProperties: {}}}":                       "spec.labels.x.deep",
	} {
		got := droppedFields(parse[map[string]any](t, value), parse[map[string]any](t, "{properties: {spec: {"+spec+"}}}"), "")
		if slices.Sort(got); strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", spec, got, want)
		}
	}
}

func TestARejectionNamesTheFieldAndNoValue(t *testing.T) {
	at := field.NewPath("spec", "x")
	invalid := func(e *field.Error) error {
		return fmt.Errorf("applying: %w", apierrors.NewInvalid(schema.GroupKind{Kind: "Job"}, "a", field.ErrorList{e}))
	}
	for want, err := range map[string]error{
		"spec.x: field is immutable":               invalid(field.Invalid(at, map[string]any{"a": []string{`hunter2": }`}}, "field is immutable")),
		"spec.x: must be: short":                   invalid(field.Invalid(at, "hunter2: and more", "must be: short")),
		`spec.x: supported values: "a"`:            invalid(field.NotSupported(at, "hunter2", []string{"a"})),
		"spec.x: Duplicate value":                  invalid(field.Duplicate(at, "hunter2")),
		"spec.x: Forbidden: no updates":            invalid(field.Forbidden(at, "no updates")),
		"spec.replica: the kind has no such field": apierrors.NewInternalError(errors.New("failed to create typed patch object (a/b; apps/v1, Kind=Deployment): .spec.replica: field not declared in schema")),
		"": invalid(field.Invalid(at, 30080, "provided port is already allocated")),
	} {
		if got := whyRejected(err); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := whyRejected(apierrors.NewInternalError(errors.New("failed calling webhook"))); got != "" {
		t.Errorf("a dead webhook is a rejection: %s", got)
	}
}

func TestChangesByHand(t *testing.T) {
	managed := func(ours, others string) *unstructured.Unstructured {
		return object(t, `{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: a, managedFields: [
 {manager: ha-install, operation: Apply, time: '2020-02-02T00:00:00Z', fieldsV1: {%s}}, {manager: kube-controller-manager, operation: Update, subresource: status}, %s]}}`, ours, others)
	}
	const all, fewer, hpa = "f:a: {}, f:b: {}", "f:a: {}", "{manager: kube-controller-manager, subresource: scale}"
	r := record{Objects: refsTo([]*unstructured.Unstructured{managed(all, "")})}
	r.rememberFields([]*unstructured.Unstructured{managed(all, "")})
	for name, row := range map[string]struct {
		ours, others     string
		changed, resized bool
	}{
		"nothing":                 {all, "", false, false},
		"a field of one's own":    {all, "{manager: kubectl-annotate}", false, false},
		"kubectl edit":            {fewer, "{manager: kubectl-edit}", true, false},
		"kubectl scale":           {fewer, "{manager: kubectl, subresource: scale}", true, false},
		"a deleted field":         {fewer, "", true, false},
		"one that was taken over": {fewer, "{manager: before-first-apply}, {manager: flux, time: '2020-01-01T00:00:00Z'}", true, false},
		"an autoscaler":           {fewer, hpa, false, true},
		"an autoscaler and edit":  {fewer, hpa + ", {manager: kubectl-edit}", true, true},
		"an injected CA":          {fewer, "{manager: cert-manager-cainjector}", false, false},
	} {
		live, c := managed(row.ours, row.others), &cluster{records: map[string]record{"web": r}}
		if got := c.changedByHand(r, r.Objects[0], live); got != row.changed || autoscaled(live) != row.resized {
			t.Errorf("%s: changed %t, autoscaled %t", name, got, autoscaled(live))
		}
		if c.records["other"] = r; c.changedByHand(r, r.Objects[0], live) {
			t.Errorf("%s: two addons would apply the object in turn for ever", name)
		}
	}
}

func TestWhichPodBlocksAStatefulSet(t *testing.T) {
	for _, row := range []struct {
		strategy, revision, waiting string
		want                        bool
	}{
		{"", "old", "ImagePullBackOff", true},
		{"", "old", "CrashLoopBackOff", true},
		{"", "old", "ContainerCreating", false},
		{"", "old", "", false},
		{"", "new", "ImagePullBackOff", false},
		{"type: OnDelete", "old", "ImagePullBackOff", false},
		{"rollingUpdate: {partition: 1}", "old", "ImagePullBackOff", false},
	} {
		set := parse[appsv1.StatefulSet](t, "{metadata: {uid: u}, spec: {updateStrategy: {"+row.strategy+"}}, status: {updateRevision: new}}")
		pod := parse[corev1.Pod](t, fmt.Sprintf(`{metadata: {labels: {controller-revision-hash: %s}, ownerReferences: [{uid: u, controller: true}]},
 status: {containerStatuses: [{state: {waiting: {reason: %q}}}]}}`, row.revision, row.waiting))
		if got := blocks(&pod, &set); got != row.want {
			t.Errorf("%+v: got %t", row, got)
		}
	}
}

func TestAPlanHidesSecretsOfTheEnvironmentAndOfTheLastRevision(t *testing.T) {
	in := &installation{
		addon: &addonsource.Source{Addon: inventory.Addon{ValuesFromEnv: map[string]string{"db.word": "WORD"}}},
		last:  helm.Content{Objects: []*unstructured.Unstructured{object(t, "{apiVersion: v1, kind: Secret, metadata: {name: gone}, stringData: {a: hunter2}}")}},
	}
	with := func(text string) []*unstructured.Unstructured {
		return []*unstructured.Unstructured{object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {name: c}, data: {a: %s}}", text)}
	}
	next := helm.Content{Values: in.markSecret(parse[map[string]any](t, "db: {word: hunter3}")), Objects: with("new-hunter3")}
	if got := fmt.Sprint(compare(helm.Content{Objects: with("old-hunter2")}, next, next.Objects)); strings.Contains(got, "hunter") || !strings.Contains(got, "new-(hidden)") {
		t.Errorf("got %s", got)
	}
}
