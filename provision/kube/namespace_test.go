package kube

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// noNotices fails the test on any notice.
func noNotices(t *testing.T) func(string) {
	return func(text string) { t.Errorf("told: %s", text) }
}

// tempNamespaces lists the temporary namespaces of a purpose.
func tempNamespaces(api *kubeapi.Server, purpose string) (names []string) {
	for _, name := range api.Names("namespaces") {
		if name = strings.TrimPrefix(name, "/"); strings.HasPrefix(name, purpose) {
			names = append(names, name)
		}
	}
	return names
}

// keepTerminating keeps namespaces Terminating forever, as when an aggregated API service is down.
func keepTerminating(api *kubeapi.Server, purpose string) {
	react := api.React
	api.React = func(verb, resource, namespace, name string) {
		if react != nil {
			react(verb, resource, namespace, name)
		}
		if verb != "POST" || resource != "namespaces" {
			return
		}
		for _, name := range tempNamespaces(api, purpose) {
			o := api.Get("namespaces", "", name)
			if meta := o["metadata"].(kubeapi.Object); meta["finalizers"] == nil {
				meta["finalizers"] = []string{"kubernetes"}
				o["status"] = corev1.NamespaceStatus{Conditions: []corev1.NamespaceCondition{{Type: "NamespaceDeletionDiscoveryFailure", Status: corev1.ConditionTrue, Message: "metrics.k8s.io/v1beta1: stale"}}}
				api.Set("namespaces", "", name, o)
			}
		}
	}
}

// deployments gives each Deployment its pods, on a node.
func deployments(api *kubeapi.Server) {
	api.React = func(verb, resource, namespace, name string) {
		if resource != "deployments" {
			return
		}
		want := 0
		if o := api.Get("deployments", namespace, trialName); o != nil {
			want = 1
			if n, ok := o["spec"].(kubeapi.Object)["replicas"].(float64); ok {
				want = int(n)
			}
		}
		for i := range 2 {
			pod := fmt.Sprint(trialName, i)
			if i >= want {
				api.Remove("pods", namespace, pod)
				continue
			}
			api.Set("pods", namespace, pod, kubeapi.Object{
				"metadata": kubeapi.Object{"labels": kubeapi.Object{"app": trialName}}, "spec": kubeapi.Object{"nodeName": "w-1"},
			})
		}
	}
}

// A Terminating namespace is reported, but blocks neither this run nor the next.
func TestTrialDoesNotWaitForItsNamespace(t *testing.T) {
	api, client := newAPI(t)
	deployments(api)
	keepTerminating(api, trialNamespace)
	for run := range 2 {
		var told []string
		err := client.TryControllers(within(t, 20*time.Second), "", nil, func(string) {}, func(text string) { told = append(told, text) })
		if err != nil {
			t.Fatal(err)
		}
		there := tempNamespaces(api, trialNamespace)
		if len(there) != run+1 {
			t.Errorf("run %d: %q", run, there)
		}
		for _, name := range there {
			if api.Get("namespaces", "", name)["metadata"].(kubeapi.Object)["deletionTimestamp"] == nil {
				t.Errorf("%s was not deleted", name)
			}
		}
		if len(told) != 1 || !strings.Contains(told[0], "is still terminating\n  metrics.k8s.io/v1beta1: stale") {
			t.Errorf("told %q", told)
		}
	}
}

// A trial cleans up after itself and earlier runs, whether it passes or fails.
func TestATrialLeavesNothing(t *testing.T) {
	for name, row := range map[string]struct {
		controllers bool
		want        string
	}{
		"it passes":          {true, ""},
		"nobody makes a pod": {false, "a Deployment of 1"},
	} {
		t.Run(name, func(t *testing.T) {
			api, client := newAPI(t)
			if row.controllers {
				deployments(api)
			}
			api.Set("namespaces", "", trialNamespace, kubeapi.Object{}) // left by an older version
			api.Set("namespaces", "", trialNamespace+"-abcde", kubeapi.Object{"metadata": kubeapi.Object{"labels": kubeapi.Object{TempNamespaceLabel: trialNamespace}}})
			api.Set("namespaces", "", trialNamespace+"-of-users", kubeapi.Object{})
			err := client.TryControllers(within(t, 2*time.Second), "", nil, func(string) {}, noNotices(t))
			wantError(t, err, row.want)
			if left := tempNamespaces(api, trialNamespace); !slices.Equal(left, []string{trialNamespace + "-of-users"}) {
				t.Errorf("left: %q", left)
			}
		})
	}
}

// A Terminating namespace does not block the probe either.
func TestProbeDoesNotWaitForItsNamespace(t *testing.T) {
	api, client := newAPI(t)
	setNode(api, "cp-1", "", nil)
	controllers(api, []string{"cp-1"}, "")
	keepTerminating(api, probeNamespace)
	for range 2 {
		told := ""
		if err := client.ProbeDataPath(within(t, 20*time.Second), dataPath(func(text string) { told += text })); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(told, "is still terminating") {
			t.Errorf("told %q", told)
		}
	}
}

// The virtual IP may have moved at that moment.
func TestNamespaceDeletionIsRetried(t *testing.T) {
	api, client := newAPI(t)
	name, err := client.CreateTempNamespace(t.Context(), trialNamespace)
	if err != nil {
		t.Fatal(err)
	}
	api.Fail("DELETE namespaces", http.StatusInternalServerError)
	if err := client.DeleteTempNamespace(t.Context(), name, 0, noNotices(t)); err != nil || len(tempNamespaces(api, trialNamespace)) != 0 {
		t.Errorf("%v; left: %q", err, tempNamespaces(api, trialNamespace))
	}
}

// The fake API has no controller manager, like a cluster whose leader has just died.
func TestTempNamespaceTakesPodsAtOnce(t *testing.T) {
	api, client := newAPI(t)
	name, err := client.CreateTempNamespace(t.Context(), trialNamespace)
	if err != nil || api.Get("serviceaccounts", name, "default") == nil {
		t.Errorf("no default ServiceAccount: %v", err)
	}
}
