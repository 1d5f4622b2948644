package kube

import (
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestAddon(t *testing.T) {
	const image = "registry.example/addon:v1"
	pod := corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: image}}}}
	two := int32(2)
	deployment := func(s appsv1.DeploymentStatus) any {
		d := appsv1.Deployment{Spec: appsv1.DeploymentSpec{Replicas: &two, Template: pod}, Status: s}
		d.Generation = 3
		return d
	}
	daemons := func(s appsv1.DaemonSetStatus) any {
		d := appsv1.DaemonSet{Spec: appsv1.DaemonSetSpec{Template: pod}, Status: s}
		d.Generation = 3
		return d
	}
	rows := []struct {
		name, addon string
		is          any
		waiting     string
	}{
		{"CoreDNS runs", CoreDNS, deployment(appsv1.DeploymentStatus{ObservedGeneration: 3, UpdatedReplicas: 2, AvailableReplicas: 2}), ""},
		{"no controller has seen the change", CoreDNS, deployment(appsv1.DeploymentStatus{ObservedGeneration: 2, UpdatedReplicas: 2, AvailableReplicas: 2}), "Deployment coredns: no controller has seen the change yet"},
		{"one pod is of the old kind", CoreDNS, deployment(appsv1.DeploymentStatus{ObservedGeneration: 3, UpdatedReplicas: 1, AvailableReplicas: 2}), "Deployment coredns: of 2 pods, 1 are updated and 2 are available"},
		{"one pod is not available", CoreDNS, deployment(appsv1.DeploymentStatus{ObservedGeneration: 3, UpdatedReplicas: 2, AvailableReplicas: 1}), "Deployment coredns: of 2 pods, 2 are updated and 1 are available"},
		{"kube-proxy runs", KubeProxy, daemons(appsv1.DaemonSetStatus{ObservedGeneration: 3, DesiredNumberScheduled: 4, UpdatedNumberScheduled: 4, NumberAvailable: 4}), ""},
		{"a Node has the old one", KubeProxy, daemons(appsv1.DaemonSetStatus{ObservedGeneration: 3, DesiredNumberScheduled: 4, UpdatedNumberScheduled: 3, NumberAvailable: 4}), "DaemonSet kube-proxy: of 4 pods, 3 are updated and 4 are available"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			api, client := newAPI(t)
			resource := map[string]string{CoreDNS: "deployments", KubeProxy: "daemonsets"}
			api.Set(resource[row.addon], "kube-system", row.addon, row.is)
			got, err := client.Addon(t.Context(), row.addon)
			if want := (Addon{Image: image, Generation: 3, Waiting: row.waiting}); err != nil || got != want {
				t.Errorf("%+v, %v; want %+v", got, err, want)
			}
			for name := range resource {
				if _, err := client.Addon(t.Context(), name); name != row.addon && !apierrors.IsNotFound(err) {
					t.Errorf("%s, which is not there: %v", name, err)
				}
			}
		})
	}
}

func TestStaleProxies(t *testing.T) {
	at := func(minute int) *metav1.Time {
		return &metav1.Time{Time: time.Date(2026, 12, 24, 10, minute, 0, 0, time.UTC)}
	}
	changed := func(minutes ...int) *corev1.ConfigMap {
		cm := &corev1.ConfigMap{}
		for _, minute := range minutes {
			cm.ManagedFields = append(cm.ManagedFields, metav1.ManagedFieldsEntry{Manager: "kubeadm", Time: at(minute)})
		}
		return cm
	}
	rows := []struct {
		name string
		cm   *corev1.ConfigMap
		pods []int // when they were started; 0 is not yet
		want bool
	}{
		{"no kube-proxy", nil, nil, false},
		{"started together", changed(1), []int{1, 1}, false},
		{"a Node that joined later", changed(1), []int{1, 5}, false},
		{"changed since", changed(1, 3), []int{1, 5}, true},
		{"changed since, by the first field manager", changed(3, 1), []int{2, 5}, true},
		{"changed, and all pods were replaced", changed(1, 3), []int{4, 5}, false},
		{"one was not started yet", changed(3), []int{5, 0}, false},
		{"the time of the change is unknown", changed(), []int{1}, false},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			api, client := newAPI(t)
			if row.cm != nil {
				api.Set("configmaps", "kube-system", KubeProxy, row.cm)
			}
			for i, minute := range row.pods {
				pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"k8s-app": KubeProxy}}}
				if minute > 0 {
					pod.Status.StartTime = at(minute)
				}
				api.Set("pods", "kube-system", fmt.Sprintf("%s-%d", KubeProxy, i), pod)
			}
			if got, err := client.StaleProxies(t.Context()); err != nil || got != row.want {
				t.Errorf("%v, %v; want %v", got, err, row.want)
			}
		})
	}
}
