package workload

import (
	"errors"
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

var (
	web      = Controller{"apps/v1", "Deployment", "default", "web"}
	database = Controller{"example.com/v1", "Database", "default", "db"}
)

func podOf(c Controller, name string, ready bool) corev1.Pod {
	owner := metav1.OwnerReference{APIVersion: c.APIVersion, Kind: c.Kind, Name: c.Name, Controller: new(true)}
	p := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: c.Namespace, Name: name}}
	if c.Kind == "Deployment" { // each pod is of another revision
		owner.Kind, owner.Name, p.Labels = "ReplicaSet", c.Name+"-"+name, map[string]string{"pod-template-hash": name}
	}
	p.OwnerReferences = []metav1.OwnerReference{owner}
	if ready {
		p.Spec.NodeName = "w-1"
		p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	}
	return p
}

func TestMeasure(t *testing.T) {
	api := kubeapi.New()
	job := podOf(Controller{"batch/v1", "Job", "default", "once"}, "e", true)
	job.Spec.RestartPolicy = corev1.RestartPolicyNever
	broken := podOf(Controller{"apps/v1", "StatefulSet", "default", "broken"}, "f", false)
	all := []corev1.Pod{podOf(web, "a", true), podOf(database, "b", true), job, broken, podOf(web, "c", true), podOf(web, "d", false)}
	for _, p := range all {
		api.Set("pods", p.Namespace, p.Name, p)
	}
	levels, err := Measure(t.Context(), &kube.Client{Interface: api.Clientset()}, all[:4])
	if err != nil || len(levels) != 2 || levels[0] != (Level{database, 1}) || levels[1] != (Level{web, 2}) {
		t.Errorf("%#v, %v", levels, err)
	}
}

func TestLagging(t *testing.T) {
	second := func(c Controller, edit func(*corev1.Pod)) func(*kubeapi.Server) {
		return func(api *kubeapi.Server) {
			p := podOf(c, "b", false)
			edit(&p)
			api.Set("pods", "default", "b", p)
		}
	}
	waiting := func(reason string, restarts int32) func(*corev1.Pod) {
		return func(p *corev1.Pod) {
			p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "app", RestartCount: restarts, State: corev1.ContainerState{
				Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: "no such image"},
			}}}
		}
	}
	quota := func(api *kubeapi.Server) {
		api.Set("resourcequotas", "default", "few", corev1.ResourceQuota{Spec: corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{"pods": resource.MustParse("1")}}})
	}
	const refused = "the API server refuses its pods: exceeded quota: few, requested: pods=1, used: pods=1, limited: pods=1"
	for name, row := range map[string]struct {
		of      Controller
		prepare func(*kubeapi.Server)
		cause   string // "" if it does not lag
		stuck   bool
	}{
		"back":    {web, func(api *kubeapi.Server) { api.Set("pods", "default", "b", podOf(web, "b", true)) }, "", false},
		"deleted": {web, func(api *kubeapi.Server) { api.Remove("deployments", "default", "web") }, "", false},
		"scaled down": {database, func(api *kubeapi.Server) {
			api.Set("databases", "default", "db", kubeapi.Object{"spec": kubeapi.Object{"instances": 1}})
		}, "", false},
		"slow":                     {web, func(*kubeapi.Server) {}, "it has not created the missing pods", false},
		"starting":                 {database, second(database, waiting("ContainerCreating", 0)), "pod b is not ready (ContainerCreating)", false},
		"crashed once":             {web, second(web, waiting("CrashLoopBackOff", 1)), "pod b is not ready (CrashLoopBackOff)", false},
		"a crash loop":             {web, second(web, waiting("CrashLoopBackOff", 2)), "pod b crashes in container app (CrashLoopBackOff)", true},
		"no image":                 {web, second(web, waiting("ImagePullBackOff", 0)), "pod b cannot start: no such image", true},
		"a quota":                  {web, quota, refused, true},
		"a quota, and an operator": {database, quota, refused, true},
		"an operator that complains": {database, func(api *kubeapi.Server) {
			uid := api.Get("databases", "default", "db")["metadata"].(kubeapi.Object)["uid"]
			api.Set("events", "default", "e", kubeapi.Object{"type": "Warning", "reason": "FailedCreate", "message": "no licence", "involvedObject": kubeapi.Object{"uid": uid}})
		}, "its last warning (FailedCreate): no licence", false},
	} {
		api := kubeapi.New()
		api.Set("deployments", "default", "web", kubeapi.Object{"spec": kubeapi.Object{"replicas": 2}})
		api.Set("databases", "default", "db", kubeapi.Object{"spec": kubeapi.Object{"instances": 2}})
		api.Set("pods", "default", "a", podOf(row.of, "a", true))
		row.prepare(api)
		lags, err := (&Poll{Levels: []Level{{row.of, 2}}}).Lagging(t.Context(), &kube.Client{Interface: api.Clientset()})
		var got Lag
		if len(lags) > 0 {
			got = lags[0]
		}
		if err != nil || got.Cause != row.cause || got.patience > 0 != row.stuck {
			t.Errorf("%s: %q, stuck after %s, %v", name, got.Cause, got.patience, err)
		}
	}
}

func TestHopeless(t *testing.T) {
	stuck := Lag{Controller: web, outlook: outlook{patience: settleWithin}}
	starting := Lag{Controller: database}
	crashed := func(restarts int, running bool) Lag {
		return Lag{Controller: web, outlook: outlook{settleWithin, restarts, running}}
	}
	for name, row := range map[string]struct {
		seen [][]Lag // 15 s apart
		want bool
	}{
		"stuck for 15 s":                    {[][]Lag{{stuck}, {stuck}}, false},
		"stuck for 30 s":                    {[][]Lag{{stuck}, {stuck}, {stuck}}, true},
		"another one still starts":          {[][]Lag{{starting, stuck}, {starting, stuck}, {starting, stuck}}, false},
		"the other one has just started":    {[][]Lag{{starting, stuck}, {stuck}, {stuck}}, false},
		"a crash loop goes on":              {[][]Lag{{crashed(2, false)}, {crashed(2, false)}, {crashed(3, false)}}, true},
		"a crash loop has not tried again":  {[][]Lag{{crashed(4, false)}, {crashed(4, false)}, {crashed(4, false)}}, false},
		"a crash loop is trying again, now": {[][]Lag{{crashed(2, false)}, {crashed(2, false)}, {crashed(3, true)}}, false},
	} {
		var w Watch
		got, now := false, time.Now()
		for _, lags := range row.seen {
			got, now = w.Hopeless(lags, now), now.Add(15*time.Second)
		}
		if got != row.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestWhichRefusalsStopAReplacement(t *testing.T) {
	pods := schema.GroupResource{Resource: "pods"}
	forbidden := func(text string) error { return apierrors.NewForbidden(pods, "web-x", errors.New(text)) }
	for _, row := range []struct {
		answer error
		want   string
	}{
		{nil, "passes"},
		{forbidden("exceeded quota: q, requested: pods=1,requests.cpu=1, used: pods=2,requests.cpu=1500m, limited: pods=2,requests.cpu=2"), "passes"},
		{forbidden("exceeded quota: q, requested: pods=1,requests.cpu=1, used: pods=2,requests.cpu=2500m, limited: pods=2,requests.cpu=2"), "certain: true"},
		{forbidden("failed quota: q: must specify limits.cpu for: app"), "certain: true"},
		{forbidden(`violates PodSecurity "restricted:latest"`), "certain: true"},
		{apierrors.NewInternalError(errors.New(`failed calling webhook "w"`)), "certain: true"},
		{apierrors.NewBadRequest(`admission webhook "w" denied the request: it has a sidecar already`), "certain: false"},
		{apierrors.NewNotFound(pods, "web-x"), "passes"},
		{apierrors.NewServiceUnavailable("etcd failed"), "open"},
		{errors.New("connection lost"), "open"},
	} {
		got := "passes"
		refusal, err := Refused(row.answer, false)
		if refusal = refusal.AfterDeletion(); refusal != nil {
			got = fmt.Sprint("certain: ", refusal.Certain)
		} else if err != nil {
			got = "open"
		}
		if got != row.want {
			t.Errorf("%v: %s, want %s", row.answer, got, row.want)
		}
	}
}
