package reach

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/templates/timing"
)

// answering is an API server that answers with the JSON of a value. A Status is an error.
type answering func(*http.Request) any

func (a answering) RoundTrip(r *http.Request) (*http.Response, error) {
	w, answer := httptest.NewRecorder(), a(r)
	w.Header().Set("Content-Type", "application/json")
	if status, fails := answer.(metav1.Status); fails {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(int(status.Code))
	}
	err := json.NewEncoder(w).Encode(answer)
	return w.Result(), err
}

func (a answering) client() *kube.Client {
	return &kube.Client{Interface: kubernetes.NewForConfigOrDie(&rest.Config{Host: "http://api.invalid", Transport: a, QPS: -1})}
}

func refusal(code int32, message string) metav1.Status {
	return metav1.Status{Kind: "Status", APIVersion: "v1", Status: metav1.StatusFailure, Code: code, Message: message}
}

func TestOnlyWhatLastsIsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failing := func(times int) func(context.Context) error {
			return func(context.Context) error {
				if times--; times >= 0 {
					return errors.New("refused")
				}
				return nil
			}
		}
		if f, err := Try(t.Context(), failing(2)); f.Why != "" || err != nil {
			t.Errorf("two failures: %v, %v", f, err)
		}
		if f, err := Try(t.Context(), failing(3)); f != (Failure{Why: "refused"}) || err != nil {
			t.Errorf("three failures: %v, %v", f, err)
		}
		hangs := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		if f, err := Try(t.Context(), hangs); !f.Hangs || err != nil {
			t.Errorf("no answer: %v, %v", f, err)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if f, err := Try(short, hangs); f.Hangs || err == nil {
			t.Errorf("too little time to tell: %v, %v", f, err)
		}
	})
}

func TestTheCacheNamesWhatItCannotRead(t *testing.T) {
	const key, failed = "/registry/secrets/kms/old", "storage is (re)initializing: failed to list *core.Secret: "
	corrupt := storage.NewCorruptObjError(key, errors.New("object not decodable revision=7: proto: illegal wireType 7")).Error()
	for message, want := range map[string]string{
		"storage is (re)initializing":                                                 "",
		failed + "etcdserver: request timed out":                                      "",
		failed + "rpc error: code = Unavailable desc = unexpected EOF":                "",
		"Too many requests, please try again later.":                                  "",
		failed + `unable to transform key "` + key + `": no matching prefix found`:    key + " false false",
		failed + `unable to transform key "` + key + `": failed to decrypt DEK, gone`: key + " false true",
		failed + corrupt:                     key + " false false",
		failed + corrupt + " (and 9 more)":   key + " true false",
		failed + "proto: illegal wireType 7": " false false",
	} {
		requests := 0
		api := answering(func(*http.Request) any { requests++; return refusal(http.StatusTooManyRequests, message) })
		found, err := Storage(t.Context(), api.client(), Secrets)
		got := ""
		for _, u := range found {
			got += fmt.Sprint(u.Key, " ", u.Several, u.NeedsPlugin)
		}
		if got != want || err != nil || requests != 1 {
			t.Errorf("%s: %q after %d requests, %v", message, got, requests, err)
		}
	}
}

func TestACacheThatFallsBehindAloneIsStuck(t *testing.T) {
	const never, fromEtcd = time.Hour, 3 * time.Second
	for name, row := range map[string]struct {
		secrets, others, roundTrip time.Duration
		want                       string
	}{
		"all answer":                             {0, 0, 0, "<nil>"},
		"a busy server":                          {2 * time.Second, 2 * time.Second, 0, "<nil>"},
		"one cache stays behind":                 {fromEtcd, 100 * time.Millisecond, 0, "stuck"},
		"far away, the server reads etcd for it": {fromEtcd, 600 * time.Millisecond, 600 * time.Millisecond, "stuck"},
		"the whole server hangs":                 {never, never, 0, "secrets: " + errLate.Error()},
	} {
		synctest.Test(t, func(t *testing.T) {
			api := answering(func(r *http.Request) any {
				if r.URL.Query().Has("resourceVersion") {
					t.Error("only a consistent list waits for the cache")
				}
				if timing.Sleep(r.Context(), map[bool]time.Duration{true: row.secrets, false: row.others}[r.URL.Path == Secrets]) != nil {
					return refusal(http.StatusGatewayTimeout, "late")
				}
				return metav1.List{}
			})
			ctx := timing.WithLink(t.Context())
			timing.LinkOf(ctx).Record("cp-1", row.roundTrip)
			found, err := Storage(ctx, api.client(), Secrets)
			got := fmt.Sprint(err)
			if len(found) == 1 && found[0].Stuck {
				got = "stuck"
			}
			if !strings.Contains(got, row.want) {
				t.Errorf("%s: %+v, %v", name, found, err)
			}
		})
	}
}

func TestAKubeletsMemoryOfADenialIsNoFailure(t *testing.T) {
	const denial = "Forbidden (user=kube-apiserver-kubelet-client, verb=get, resource=nodes, subresource(s)=[healthz proxy])"
	for allowed, want := range map[bool]Reason{true: 0, false: Forbidden} {
		synctest.Test(t, func(t *testing.T) {
			client := answering(func(r *http.Request) any {
				if r.Method == http.MethodPost {
					return map[string]any{"status": map[string]bool{"allowed": allowed}}
				}
				return refusal(http.StatusForbidden, denial)
			}).client()
			if f, err := Kubelet(t.Context(), client, "cp-1"); f.Reason != want || (f.Why == "") != allowed || err != nil {
				t.Errorf("the API server allows it: %t; %+v, %v", allowed, f, err)
			}
		})
	}
}

func TestWhatAnAPIServerCalls(t *testing.T) {
	const unconverted = "conversion webhook for example.com/v1, Kind=Cat failed"
	synctest.Test(t, func(t *testing.T) {
		said := `[invalid bearer token, Post "https://192.0.2.9/review": connect: connection refused]`
		client := answering(func(r *http.Request) any {
			switch {
			case strings.HasSuffix(r.URL.Path, "reviews") && r.URL.Query().Has("dryRun"):
				return map[string]any{"status": map[string]string{"error": said, "evaluationError": said}}
			case r.URL.Path == "/apis/example.com/v2":
				return metav1.APIResourceList{APIResources: []metav1.APIResource{{Name: "cats"}, {Name: "cats/status"}, {Name: "dogs"}}}
			case strings.HasPrefix(r.URL.Path, "/apis/example.com/v2/cats"):
				return refusal(http.StatusInternalServerError, "StorageError: corrupt object, Code: 7: "+unconverted)
			case r.URL.Path == "/openid/v1/jwks":
				return json.RawMessage(`{"keys": [{"kid": "b"}, {"kid": "a"}]}`)
			}
			return refusal(http.StatusServiceUnavailable, "service unavailable")
		}).client()
		found, err := Conversions(t.Context(), client, []string{"v2.example.com"})
		if len(found) != 1 || found[0].Definition != "cats.example.com" || found[0].Why != unconverted {
			t.Errorf("conversions: %v, %v", found, err)
		}
		if f, err := AggregatedAPI(t.Context(), client, "v1beta1.metrics.k8s.io"); f.Why != "service unavailable" {
			t.Errorf("an aggregated API: %v, %v", f, err)
		}
		if keys, err := TokenKeys(t.Context(), client); keys != "a b" {
			t.Errorf("keys: %q, %v", keys, err)
		}
		for _, want := range []string{said, ""} {
			for _, review := range []func(context.Context, *kube.Client) (Failure, error){Authentication, Authorization} {
				if f, err := review(t.Context(), client); f.Why != want || err != nil {
					t.Errorf("a review that says %q: %v, %v", said, f, err)
				}
			}
			said = "invalid bearer token"
		}
	})
}

func TestOnlyWorkThatWasLeftForMinutesIsAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		aged := func(age time.Duration) metav1.ObjectMeta {
			return metav1.ObjectMeta{Namespace: "shop", Name: "x", Generation: 2, CreationTimestamp: metav1.NewTime(now.Add(-age))}
		}
		old, claim := aged(10*time.Minute), corev1.Volume{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{}}
		pods := func(more string, p corev1.Pod) any { return corev1.PodList{Continue: more, Items: []corev1.Pod{p}} }
		deployments := func(d appsv1.Deployment) any { return appsv1.DeploymentList{Items: []appsv1.Deployment{d}} }
		claiming := corev1.Pod{ObjectMeta: old, Spec: corev1.PodSpec{Volumes: []corev1.Volume{claim}}}
		unfit := corev1.Pod{ObjectMeta: old, Status: corev1.PodStatus{Conditions: make([]corev1.PodCondition, 1)}}
		observed := appsv1.Deployment{ObjectMeta: old, Status: appsv1.DeploymentStatus{ObservedGeneration: 2}}
		for name, row := range map[string]struct {
			list    any
			leads   time.Duration
			now     string // the resource version of the object, when it is read again
			stalled bool
		}{
			"an old pod":                 {pods("", corev1.Pod{ObjectMeta: old}), time.Hour, "", true},
			"a new leader":               {pods("", corev1.Pod{ObjectMeta: old}), time.Minute, "", false},
			"a new pod":                  {pods("", corev1.Pod{ObjectMeta: aged(time.Minute)}), time.Hour, "", false},
			"a backlog":                  {pods("more", corev1.Pod{ObjectMeta: old}), time.Hour, "", false},
			"a pod with a claim":         {pods("", claiming), time.Hour, "", false},
			"a pod that fits nowhere":    {pods("", unfit), time.Hour, "", false},
			"an old Deployment":          {deployments(appsv1.Deployment{ObjectMeta: old}), time.Hour, "", true},
			"one that was just scaled":   {deployments(appsv1.Deployment{ObjectMeta: old}), time.Hour, "2", false},
			"one that has been observed": {deployments(observed), time.Hour, "", false},
		} {
			l := kube.Leader{Component: "kube-controller-manager", Renewed: now, Since: now.Add(-row.leads)}
			if _, schedules := row.list.(corev1.PodList); schedules {
				l.Component = "kube-scheduler"
			}
			work, err := Stalled(t.Context(), answering(func(r *http.Request) any {
				if strings.HasSuffix(r.URL.Path, "/x") {
					return appsv1.Deployment{Name: "x", ResourceVersion: row.now}
				}
				return row.list
			}).client(), l)
			if (work != "") != row.stalled || err != nil {
				t.Errorf("%s: %q, %v", name, work, err)
			}
		}
	})
}
