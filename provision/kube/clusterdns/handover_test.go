package clusterdns

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

func deploymentOf(replicas int32, managed ...metav1.ManagedFieldsEntry) *appsv1.Deployment {
	return &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "coredns", ManagedFields: managed}, Spec: appsv1.DeploymentSpec{Replicas: &replicas}}
}

func TestOnlyKubeadmsReplicasAreRedundant(t *testing.T) {
	for name, tt := range map[string]struct {
		deployment *appsv1.Deployment
		want       bool
	}{
		"kubeadm's two": {deploymentOf(2, metav1.ManagedFieldsEntry{Manager: "kubeadm"}), true},
		"scaled to two": {deploymentOf(2, metav1.ManagedFieldsEntry{Subresource: "scale"}), false},
		"three":         {deploymentOf(3), false},
		"none":          {deploymentOf(0), false},
	} {
		if got := redundant(tt.deployment); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestWhichPodsAreLeaving(t *testing.T) {
	set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{appsv1.DeprecatedTemplateGeneration: "2"}}}
	daemon := func(generation string) map[string]string {
		return map[string]string{ownLabel: "local", "pod-template-generation": generation}
	}
	replica := map[string]string{"pod-template-hash": "abc"}
	for name, tt := range map[string]struct {
		pod      metav1.ObjectMeta
		replicas int32
		want     bool
	}{
		"current":             {metav1.ObjectMeta{Labels: daemon("2")}, 0, false},
		"outdated":            {metav1.ObjectMeta{Labels: daemon("1")}, 0, true},
		"deleted":             {metav1.ObjectMeta{Labels: daemon("2"), DeletionTimestamp: &metav1.Time{}}, 0, true},
		"a wanted replica":    {metav1.ObjectMeta{Name: "coredns-abc-x", Labels: replica}, 3, false},
		"an unwanted replica": {metav1.ObjectMeta{Name: "coredns-abc-x", Labels: replica}, 0, true},
		"a user's own":        {metav1.ObjectMeta{Name: "coredns-own-abc-x", Labels: replica}, 0, false},
	} {
		if got := leaving(&corev1.Pod{ObjectMeta: tt.pod}, deploymentOf(tt.replicas), set); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestOnlyOurPendingPodsAreRetried(t *testing.T) {
	api := kubeapi.New()
	server := httptest.NewServer(api)
	defer server.Close()
	own := metav1.ObjectMeta{Labels: map[string]string{ownLabel: "local", "k8s-app": Service}}
	api.Set("pods", "kube-system", "pending", corev1.Pod{ObjectMeta: own, Status: corev1.PodStatus{Phase: corev1.PodPending}})
	api.Set("pods", "kube-system", "pending-again", corev1.Pod{ObjectMeta: own, Status: corev1.PodStatus{Phase: corev1.PodRunning, ContainerStatuses: []corev1.ContainerStatus{
		{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ContainerCreating"}}},
	}}})
	api.Set("pods", "kube-system", "running", corev1.Pod{ObjectMeta: own, Status: corev1.PodStatus{Phase: corev1.PodRunning}})
	api.Set("pods", "kube-system", "another", corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"k8s-app": Service}}, Status: corev1.PodStatus{Phase: corev1.PodPending}})
	client := kubernetes.NewForConfigOrDie(&rest.Config{Host: server.URL, ContentConfig: rest.ContentConfig{ContentType: "application/json"}})
	if err := RetryPending(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"pending", "pending-again", "running", "another"} {
		if pod := fmt.Sprint(api.Get("pods", "kube-system", name)); strings.Contains(pod, "retried") != strings.HasPrefix(name, "pending") {
			t.Errorf("%s: %s", name, pod)
		}
	}
}
