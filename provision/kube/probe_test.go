package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// controllers fakes what the probe waits for: it starts a pod on each node and
// finishes each client pod. Requests to URLs that contain unreached fail.
func controllers(api *kubeapi.Server, nodes []string, unreached string) {
	api.React = func(verb, resource, namespace, name string) {
		switch {
		case verb == "POST" && resource == "daemonsets":
			for i, node := range nodes {
				setStaticPod(api, node, "probe", "ready") // its status will do
				p := api.Get("pods", "kube-system", "probe-"+node)
				api.Remove("pods", "kube-system", "probe-"+node)
				p["metadata"] = map[string]any{"labels": map[string]any{"app": "probe"}}
				p["status"].(map[string]any)["podIP"] = fmt.Sprintf("10.244.%d.2", i)
				api.Set("pods", namespace, "probe-"+node, p)
			}
		case verb == "POST" && resource == "pods":
			finish(api, namespace, "ask-", unreached)
		}
	}
}

func finish(api *kubeapi.Server, namespace, prefix, unreached string) {
	for _, name := range api.Names("pods") {
		name, ok := strings.CutPrefix(name, namespace+"/")
		if !ok || !strings.HasPrefix(name, prefix) {
			continue
		}
		var p corev1.Pod
		data, err := json.Marshal(api.Get("pods", namespace, name))
		if err != nil || json.Unmarshal(data, &p) != nil {
			panic(err)
		}
		p.Status.Phase = corev1.PodRunning // until the sandbox is gone
		for _, c := range p.Spec.Containers {
			s := corev1.ContainerStatus{Name: c.Name, State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}}
			said := ""
			for _, url := range c.Args {
				if unreached != "" && strings.Contains(url, unreached) {
					said += fmt.Sprintf("get %s: i/o timeout\n", url)
				}
			}
			if said != "" {
				s.State = corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}
				s.LastTerminationState.Terminated = &corev1.ContainerStateTerminated{ExitCode: 1, Message: "echo: " + said}
			}
			p.Status.ContainerStatuses = append(p.Status.ContainerStatuses, s)
		}
		api.Set("pods", namespace, name, p)
	}
}

// dataPath checks once: the controllers here act at once.
func dataPath(tell func(string)) DataPath {
	once := func(ctx context.Context, _ string, check func(context.Context) error) error { return check(ctx) }
	return DataPath{Image: "example.org/probe:1", Domain: "cluster.local", Wait: once, Tell: tell}
}

func TestProbeQuotesTheLastEventOfAPodThatDoesNotStart(t *testing.T) {
	api, client := newAPI(t)
	setNode(api, "w-1", "", nil)
	api.React = func(_, resource, namespace, _ string) {
		if resource != "daemonsets" {
			return
		}
		pod := corev1.Pod{Spec: corev1.PodSpec{NodeName: "w-1"}}
		pod.Labels = map[string]string{"app": probeName}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}}}}
		api.Set("pods", namespace, "p", pod)
		for age, message := range []string{`failed to find plugin "cilium-cni"`, "an older one"} {
			e := corev1.Event{Type: corev1.EventTypeWarning, Message: message, InvolvedObject: corev1.ObjectReference{Kind: "Pod", Name: "p"}}
			e.LastTimestamp.Time = time.Unix(int64(100-age), 0)
			api.Set("events", namespace, fmt.Sprint("p.", age), e)
		}
	}
	wantError(t, client.ProbeDataPath(t.Context(), dataPath(noNotices(t))), `w-1 (ContainerCreating; last event: failed to find plugin "cilium-cni")`)
}

func TestProbeTriesEveryPathAndCleansUp(t *testing.T) {
	api, client := newAPI(t)
	nodes := []string{"cp-1", "cp-2", "w-1"}
	for _, n := range nodes {
		setNode(api, n, "", nil)
	}
	asked := map[string]string{} // pod -> its arguments
	controllers(api, nodes, "")
	react := api.React
	api.React = func(verb, resource, namespace, name string) {
		react(verb, resource, namespace, name)
		for _, pod := range nodes {
			if o := api.Get("pods", namespace, "ask-"+pod); o != nil {
				data, _ := json.Marshal(o["spec"])
				asked[pod] = string(data)
			}
		}
	}
	api.Set("namespaces", "", probeNamespace, kubeapi.Object{}) // of a run that was killed
	if err := client.ProbeDataPath(within(t, 20*time.Second), dataPath(noNotices(t))); err != nil {
		t.Fatal(err)
	}
	for i, node := range nodes {
		for j := range nodes {
			url := fmt.Sprintf("http://10.244.%d.2:8080", j)
			if got := strings.Contains(asked[node], url); got != (i != j) {
				t.Errorf("%s asks %s: %t", node, url, got)
			}
		}
		if !regexp.MustCompile(`"http://probe\.ha-install-verify-[a-z0-9]{5}\.svc\.cluster\.local"`).MatchString(asked[node]) {
			t.Errorf("%s asks no DNS name: %s", node, asked[node])
		}
	}
	if left := strings.Join(append(api.Names("namespaces"), api.Names("pods")...), " "); strings.Contains(left, probeNamespace) {
		t.Errorf("left behind: %s", left)
	}
}

func TestProbeNamesTheBrokenPath(t *testing.T) {
	api, client := newAPI(t)
	for _, n := range []string{"cp-1", "w-1"} {
		setNode(api, n, "", nil)
	}
	controllers(api, []string{"cp-1", "w-1"}, "local") // the Service's name
	err := client.ProbeDataPath(within(t, 2*time.Second), dataPath(noNotices(t)))
	for _, node := range []string{"cp-1", "w-1"} {
		wantError(t, err, node+": addresses work, but names do not resolve")
		wantError(t, err, node+": get http://probe.ha-install-verify-")
	}
	if strings.Contains(fmt.Sprint(err), "get http://10.") {
		t.Errorf("it blames a pod's address too: %v", err)
	}
	controllers(api, []string{"cp-1", "w-1"}, "10.244.1.2")
	err = client.ProbeDataPath(within(t, 2*time.Second), dataPath(noNotices(t)))
	wantError(t, err, "cp-1: get http://10.244.1.2:8080: i/o timeout (the pod on w-1)")
	wantError(t, err, "cp-1: pods are not reached by their addresses")
	if strings.Contains(fmt.Sprint(err), "w-1: get") {
		t.Errorf("it blames w-1 too: %v", err)
	}
	if left := api.Names("namespaces"); strings.Contains(strings.Join(left, " "), probeNamespace) {
		t.Errorf("left behind: %q", left)
	}
}

func TestProbeSaysWhichNodeHasNoPod(t *testing.T) {
	api, client := newAPI(t)
	for _, n := range []string{"cp-1", "w-1"} {
		setNode(api, n, "", nil)
	}
	controllers(api, []string{"cp-1"}, "")
	err := client.ProbeDataPath(within(t, 2*time.Second), dataPath(noNotices(t)))
	wantError(t, err, "no pod on w-1")
}

func TestProbeNamesAControllerManagerThatMakesNoPods(t *testing.T) {
	for age, want := range map[time.Duration]string{
		0:         "no pod on w-1",
		time.Hour: "no pod on w-1; kube-controller-manager: last leader cp-1 has not renewed for 1h0m",
	} {
		api, client := newAPI(t)
		setNode(api, "w-1", "", nil)
		setLease(api, "kube-controller-manager", "cp-1_0f1e", age)
		setLease(api, "kube-scheduler", "cp-1_a2b3", 0)
		_, err := client.probePods(t.Context(), "probe", nil)
		if wantError(t, err, want); age == 0 && err.Error() != want {
			t.Errorf("it blames a leader that works: %v", err)
		}
	}
}

func TestProbeQuotesWhyItsPodsAreNotMade(t *testing.T) {
	api, client := newAPI(t)
	setNode(api, "w-1", "", nil)
	api.React = func(_, resource, namespace, _ string) {
		if resource == "daemonsets" {
			api.Set("events", namespace, "e", corev1.Event{
				Type: corev1.EventTypeWarning, Message: "exceeded quota", InvolvedObject: corev1.ObjectReference{Kind: "DaemonSet", Name: probeName},
			})
		}
	}
	wantError(t, client.ProbeDataPath(t.Context(), dataPath(noNotices(t))), "no pod on w-1; last event: exceeded quota")
}

func TestProbeNamesTheNodesWithoutAResult(t *testing.T) {
	api, client := newAPI(t)
	var servers []corev1.Pod
	for node, status := range map[string]*corev1.PodStatus{
		"cp-1": {Phase: corev1.PodSucceeded},
		"w-1":  {Phase: corev1.PodRunning, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}},
		"w-2":  nil,
	} {
		pod := corev1.Pod{Spec: corev1.PodSpec{NodeName: node}}
		servers = append(servers, pod)
		if status != nil {
			pod.Labels, pod.Status = map[string]string{"app": "ask"}, *status
			api.Set("pods", probeNamespace, "ask-"+node, pod)
		}
	}
	wantError(t, client.clientPodsSucceeded(t.Context(), probeNamespace, probeName, servers),
		"1 of 3 nodes passed, w-1 (its pod runs, but has no result yet), w-2 (its pod was deleted)")
}

func TestProbePodsMayRunUnderTheRestrictedStandard(t *testing.T) {
	for _, spec := range []corev1.PodSpec{probePodSpec("i", nil), probePodSpec("i", []string{"http://a"})} {
		for _, c := range spec.Containers {
			sc := c.SecurityContext
			if *sc.AllowPrivilegeEscalation || !*sc.RunAsNonRoot || len(sc.Capabilities.Drop) != 1 || sc.SeccompProfile == nil {
				t.Errorf("container %s: %+v", c.Name, sc)
			}
		}
		if *spec.AutomountServiceAccountToken {
			t.Error("a probe needs no token")
		}
	}
}

func TestProbeOfADualStackCluster(t *testing.T) {
	for _, row := range []struct{ podIP, unreached, want string }{
		{"fd00::2", "", "<nil>"},
		{"fd00::2", "[fd00::2]", "get http://[fd00::2]:8080: i/o timeout (the pod on"},
		{"fd00::2", "//ipv6-probe.", "addresses work, but names do not resolve"},
		{"10.244.0.2", "", "got no IPv6 address"},
	} {
		api, client := newAPI(t)
		nodes := []string{"w-1", "w-2"}
		for _, node := range nodes {
			setNode(api, node, "", nil)
		}
		controllers(api, nodes, row.unreached)
		react := api.React
		api.React = func(verb, resource, namespace, name string) {
			if react(verb, resource, namespace, name); verb != "POST" || resource != "daemonsets" {
				return
			}
			for _, node := range nodes {
				p := api.Get("pods", namespace, "probe-"+node)
				p["status"].(map[string]any)["podIPs"] = []corev1.PodIP{{IP: row.podIP}}
				api.Set("pods", namespace, "probe-"+node, p)
			}
		}
		d := dataPath(func(string) {})
		d.DualStack = true
		if err := client.ProbeDataPath(t.Context(), d); !strings.Contains(fmt.Sprint(err), row.want) {
			t.Errorf("%+v: %v", row, err)
		}
	}
}
