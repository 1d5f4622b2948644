package addons

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/kube/dependents"
	"github.com/ha-install/ha-install/provision/software/addonsource"
)

func parse[T any](t *testing.T, text string) (value T) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &value); err != nil {
		t.Fatal(text, err)
	}
	return value
}

func object(t *testing.T, format string, values ...any) *unstructured.Unstructured {
	return new(parse[unstructured.Unstructured](t, fmt.Sprintf(format, values...)))
}

// An older version recorded a manifest's hooks as ordinary objects.
func TestARecordWithoutHooks(t *testing.T) {
	var r record
	const old = `{"digest":"d","installed":true,"objects":[{"kind":"Secret","namespace":"a","name":"first"},{"group":"batch","kind":"Job","namespace":"a","name":"uninstall"}]}`
	if err := json.Unmarshal([]byte(old), &r); err != nil {
		t.Fatal(err)
	}
	r.follow(addonsource.Rendered{Idle: []*unstructured.Unstructured{object(t, "{apiVersion: v1, kind: Secret, metadata: {name: first, namespace: a}}")}})
	r.follow(addonsource.Rendered{}) // a chart may render an install's hooks only for the install
	if got := fmt.Sprint(r.Installed, r.Hooks, r.Dropped); got != "true [Secret a/first] [Job a/uninstall]" {
		t.Error(got)
	}
}

func TestDrawnValuesAreKept(t *testing.T) {
	chart := func(password, host, certificate string) []*unstructured.Unstructured {
		return []*unstructured.Unstructured{
			object(t, `{apiVersion: v1, kind: Secret, metadata: {name: db, namespace: a}, data: {password: %s, tls.crt: %s}, stringData: {url: "pg://me:%s@%s", host: %[4]s}}`,
				encode(password), encode("BEGIN CERTIFICATE "+certificate), password, host),
			object(t, `{apiVersion: v1, kind: Secret, metadata: {name: client, namespace: a}, stringData: {password: %s, own: own-%s}}`, password, certificate),
			object(t, `{apiVersion: v1, kind: ConfigMap, metadata: {name: c, namespace: a}, data: {file: "pass=%s"}}`, password),
			object(t, `{apiVersion: x/v1, kind: ValidatingWebhookConfiguration, metadata: {name: w, namespace: a}, webhooks: [{clientConfig: {caBundle: ca-%s}}]}`, certificate),
		}
	}
	first, live := chart("first-drawn", "new", "1"), chart("in-the-cluster", "old", "0")
	live[3].SetNamespace("")
	kept := keepDrawn(first, chart("second-drawn", "new", "2"), []*unstructured.Unstructured{live[0], live[3]})
	got := fmt.Sprint(secretValues(first[0]), secretValues(first[1]), first[2].Object["data"], first[3].Object["webhooks"], kept)
	const want = "map[host:new password:in-the-cluster tls.crt:BEGIN CERTIFICATE 0 url:pg://me:in-the-cluster@new] map[own:own-1 password:in-the-cluster] " +
		"map[file:pass=in-the-cluster] [map[clientConfig:map[caBundle:ca-0]]] [the key password of Secret a/db the key tls.crt of Secret a/db]"
	if got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

func TestHealthOfACustomResource(t *testing.T) {
	const (
		status  = "subresources: {status: {}}"
		printed = status + ", additionalPrinterColumns: [{jsonPath: .status.readyInstances}]"
		scaled  = "subresources: {status: {}, scale: {specReplicasPath: .spec.instances, statusReplicasPath: .status.instances}}"
	)
	for _, row := range []struct{ definition, rest, want string }{
		{"name: v1", "", "<nil>"},
		{status + ", schema: {openAPIV3Schema: {properties: {status: {type: object}}}}", "", "<nil>"},
		{status, "", "may get one"},
		{status, "status: {}", "may get one"},
		{printed, "", "it has no status yet; its operator must run, and be listed before it"},
		{printed, "status: {phase: Running}", "<nil>"},
		{printed, "status: {phase: Pending}", "its phase is Pending"},
		{printed, "status: {state: error}", "failed: its state is error"},
		{printed, "status: {observedGeneration: 1}", "Database generation is 2, but latest observed generation is 1"},
		{printed, "status: {conditions: [{type: Ready, status: 'False', message: no primary}]}", "no primary"},
		{printed, "status: {conditions: [{type: Initialized, status: 'False'}]}", "it is not Initialized"},
		{printed, "status: {conditions: [{type: Stalled, status: 'True', message: bad spec}]}", "failed: it is stalled: bad spec"},
		{printed, "status: {conditions: [{type: Ready, status: 'True', observedGeneration: 1}]}", "its operator has not seen the change yet"},
		{printed, "status: {conditions: [{type: Ready, status: 'True', observedGeneration: 2}, {type: LastBackup, status: 'False'}]}", "<nil>"},
		{scaled, "status: {instances: 2, conditions: [{type: Ready, status: 'True'}]}", "it has 2 of 3 replicas"},
	} {
		o := object(t, "{apiVersion: example.com/v1, kind: Database, metadata: {generation: 2}, spec: {instances: 3}, %s}", row.rest)
		definition := parse[dependents.Definition](t, "{"+row.definition+"}")
		err := healthy(o, definition)
		got := fmt.Sprint(err)
		if errors.Is(err, errMayGetStatus) {
			got = "may get one"
		} else if errors.As(err, new(failedError)) {
			got = "failed: " + got
		}
		if got != row.want {
			t.Errorf("%s with %s: got %q, want %q", row.definition, row.rest, got, row.want)
		}
		if o.SetAnnotations(map[string]string{awaitAnnotation: "false"}); healthy(o, definition) != nil {
			t.Errorf("%s: it is awaited despite the annotation", row.rest)
		}
	}
}

func TestWhenAWaitIsHopeless(t *testing.T) {
	pod := func(owner, status string) corev1.Pod {
		return parse[corev1.Pod](t, fmt.Sprintf("{metadata: {name: %s-1, namespace: a, uid: %[1]s-1, ownerReferences: [{uid: %[1]s}]}, status: {%s}}", owner, status))
	}
	crashed := func(owner string, n int) corev1.Pod {
		return pod(owner, fmt.Sprintf("containerStatuses: [{name: c, restartCount: %d, state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {exitCode: 3, reason: Error}}}]", n))
	}
	pulling := func(message string) survey {
		return survey{pods: []corev1.Pod{pod("rs", "containerStatuses: [{name: c, state: {waiting: {reason: ImagePullBackOff, message: "+message+"}}}]")}}
	}
	refused := func(n int) survey {
		return survey{events: []corev1.Event{parse[corev1.Event](t, fmt.Sprintf(
			"{type: Warning, reason: FailedCreate, count: %d, message: exceeded quota, involvedObject: {uid: rs, kind: ReplicaSet, name: rs}}", n))}}
	}
	pods := func(all ...corev1.Pod) survey { return survey{pods: all} }
	owners := []unstructured.Unstructured{
		*object(t, "{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: rs, namespace: a, uid: rs, ownerReferences: [{uid: web}]}}"),
		*object(t, "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: a, uid: web}}"),
		*object(t, "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db, namespace: a, uid: db}}"),
	}
	for name, row := range map[string]struct {
		first, later survey
		want         string
	}{
		"a crash loop":                    {pods(crashed("rs", 1)), pods(crashed("rs", 2)), "\nwhy: container c of Pod a/rs-1 is in a crash loop; it last ended with code 3 (Error)\nrun: kubectl -n a logs rs-1 -c c"},
		"not while its database starts":   {pods(crashed("rs", 1)), pods(crashed("rs", 2), pod("db", "phase: Pending")), ""},
		"a stranger's start is no excuse": {pods(crashed("rs", 1)), pods(crashed("rs", 2), pod("other", "phase: Pending")), "\nwhy: container c"},
		"not by crashes before the wait":  {pods(crashed("rs", 7)), pods(crashed("rs", 7)), ""},
		"not by a stranger's crashes":     {pods(crashed("other", 1)), pods(crashed("other", 2)), ""},
		"a missing image":                 {pulling("not found"), pulling("not found"), "\nwhy: container c of Pod a/rs-1 cannot get its image: not found"},
		"not a slow registry":             {pulling("timeout"), pulling("timeout"), ""},
		"pods that admission refuses":     {refused(1), refused(5), "\nwhy: the API server refuses the pods of ReplicaSet a/rs: exceeded quota"},
		"an old refusal is only named":    {refused(5), refused(5), "; last event of ReplicaSet rs: FailedCreate: exceeded quota"},
	} {
		w, began, waits := &watch{}, time.Now(), errors.New("waits")
		look := func(s survey, after time.Duration) string {
			s.owners = owners
			w.record(s.diagnose([]ref{{"apps", "Deployment", "a", "web"}, {"apps", "StatefulSet", "a", "db"}}, []*unstructured.Unstructured{&owners[1]}), began.Add(after))
			return strings.TrimPrefix(w.verdict(waits, began.Add(after)).Error(), "waits")
		}
		if early := look(row.first, 0) + look(row.later, hopelessAfter/2); strings.Contains(early, "why:") {
			t.Errorf("%s: gave up early: %s", name, early)
		}
		if got := look(row.later, hopelessAfter); !strings.HasPrefix(got, row.want) || (got == "") != (row.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}
