package sim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// replicas is how many pods a Deployment wants.
func replicas(deployment kubeapi.Object) int {
	spec, _ := deployment["spec"].(kubeapi.Object)
	if n, err := strconv.Atoi(fmt.Sprint(spec["replicas"])); err == nil {
		return n
	}
	return 1
}

// deploy reconciles the pods of each Deployment, deletes orphaned ones, and marks unmanaged
// pods ready.
func deploy(api *kubeapi.Server, namespace string) {
	wanted := map[string]int{}
	for _, name := range api.Names("deployments") {
		if of, here := strings.CutPrefix(name, namespace+"/"); here {
			wanted[of] = replicas(api.Get("deployments", namespace, of))
		}
	}
	ready := func(name string, labels map[string]string) {
		api.Set("pods", namespace, name, corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Labels: labels},
			Spec:       corev1.PodSpec{NodeName: "w-1"},
			Status: corev1.PodStatus{
				PodIP:      "10.244.9.9",
				Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
			},
		})
	}
	for _, name := range api.Names("pods") {
		pod, here := strings.CutPrefix(name, namespace+"/")
		of, _, replicated := strings.Cut(pod, "-replica-")
		switch {
		case !here:
		case replicated && wanted[of] == 0:
			api.Remove("pods", namespace, pod)
		case replicated:
			wanted[of]--
		case !strings.HasPrefix(pod, "ask-") && !strings.HasPrefix(pod, "probe-") && !mirror(api, namespace, pod):
			ready(pod, map[string]string{"app": pod})
		}
	}
	for of, more := range wanted {
		has := replicas(api.Get("deployments", namespace, of)) - more
		for i := range more { // two may be created at the same instant of the fake clock
			ready(fmt.Sprintf("%s-replica-%d-%d", of, time.Now().UnixNano(), has+i), map[string]string{"app": of})
		}
	}
}

// moveLeases moves a lost host's controller leases to another master, if there is one.
func (w *World) moveLeases(gone *Host) {
	heirs := slices.DeleteFunc(w.up(), func(h *Host) bool { return h == gone })
	for _, component := range []string{"kube-controller-manager", "kube-scheduler"} {
		lease := w.API.Get("leases", "kube-system", component)
		spec, _ := lease["spec"].(kubeapi.Object)
		if len(heirs) == 0 || spec["holderIdentity"] != gone.hostname()+"_x" {
			continue
		}
		w.API.Set("leases", "kube-system", component, kubeapi.Object{"spec": kubeapi.Object{"holderIdentity": heirs[0].hostname() + "_x", "renewTime": spec["renewTime"]}})
	}
}

// mirror reports whether the pod mirrors a static pod.
func mirror(api *kubeapi.Server, namespace, name string) bool {
	var p corev1.Pod
	typed(api.Peek("pods", namespace, name), &p)
	return p.Annotations[corev1.MirrorPodAnnotationKey] != ""
}

// control simulates the controllers and kubelets. DaemonSet pods become ready at once, bare
// pods succeed, and disruption budgets get a status.
func control(api *kubeapi.Server) {
	api.React = func(verb, resource, namespace, name string) {
		if resource == "daemonsets" && name == "kube-proxy" {
			restartProxies(api)
		}
		if namespace == flannelName {
			if resource == "daemonsets" && verb == "DELETE" {
				stopFlannel(api)
			}
			return
		}
		if resource == "nodes" || namespace == metav1.NamespaceSystem && (resource == "pods" || resource == "deployments") {
			controlCilium(api)
		}
		if resource == "nodes" || resource == "pods" && verb == "DELETE" {
			defer followOutOfService(api)
		}
		tenant := api.Peek("replicasets", namespace, namespace) != nil
		if tenant || resource == "nodes" {
			replicate(api)
		}
		if (resource == "deployments" || resource == "pods") && namespace != metav1.NamespaceSystem && !tenant { // addons are not reconciled
			deploy(api, namespace)
		}
		if resource == "deployments" || resource == "pods" || resource == "poddisruptionbudgets" {
			countDisruptions(api, namespace)
		}
		if resource == "daemonsets" && namespace == metav1.NamespaceSystem || resource == "nodes" && verb == "DELETE" {
			runDaemons(api)
		}
		if verb == "POST" {
			runProbes(api, resource, namespace)
		}
	}
}

// runProbes starts the pods of a check of the data path, whose object has just been made.
func runProbes(api *kubeapi.Server, resource, namespace string) {
	switch resource {
	case "daemonsets":
		for i, name := range api.Names("nodes") {
			node := strings.TrimPrefix(name, "/")
			var n corev1.Node
			typed(api.Peek("nodes", "", node), &n)
			api.Set("pods", namespace, "probe-"+node, corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": "probe"}},
				Spec:       corev1.PodSpec{NodeName: node},
				Status: corev1.PodStatus{
					PodIP:             fmt.Sprintf("10.244.%d.2", i),
					PodIPs:            podIPs(&n, fmt.Sprintf("10.244.%d.2", i)),
					Conditions:        []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
					ContainerStatuses: []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}},
				},
			})
		}
	case "pods":
		for _, name := range api.Names("pods") {
			pod, ok := strings.CutPrefix(name, namespace+"/ask-")
			if !ok {
				continue
			}
			o := api.Get("pods", namespace, "ask-"+pod)
			o["status"] = kubeapi.Object{"phase": "Succeeded"}
			api.Set("pods", namespace, "ask-"+pod, o)
		}
	}
}
