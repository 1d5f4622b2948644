// Package clusterdns gives every node its own CoreDNS pod, and checks that names resolve.
//
// A dead node's endpoints stay in a Service for about 50 seconds, so no number
// of replicas keeps lookups from failing. Pods that ask their own node lose nothing.
package clusterdns

import (
	"context"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/ha-install/ha-install/provision/kube"
)

// Objects in kube-system.
const (
	DaemonSet = "coredns-local"
	Service   = "kube-dns"
)

const (
	ownLabel = "ha-install.io/dns"
	// drainSeconds is how long a deleted pod still answers, so that its flows
	// expire first. A custom Corefile may have no lameduck.
	drainSeconds = 10
)

// Objects returns what to apply, derived from kubeadm's Deployment.
// There are no objects for a cluster whose owner has turned kubeadm's CoreDNS off.
func Objects(ctx context.Context, c *kube.Client) ([]*unstructured.Unstructured, error) {
	deployment, err := c.AppsV1().Deployments(metav1.NamespaceSystem).Get(ctx, kube.CoreDNS, metav1.GetOptions{})
	var service *corev1.Service
	if err == nil {
		service, err = c.CoreV1().Services(metav1.NamespaceSystem).Get(ctx, Service, metav1.GetOptions{})
	}
	if err == nil && ptr.Deref(deployment.Spec.Replicas, 1) == 0 && !prefersSameNode(service) {
		// With no replicas and nothing of ours, another program serves the names.
		_, err = c.AppsV1().DaemonSets(metav1.NamespaceSystem).Get(ctx, DaemonSet, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading CoreDNS: %w", err)
	}
	return kube.ForApply(daemonSet(deployment), &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: Service, Namespace: metav1.NamespaceSystem},
		// Unlike internalTrafficPolicy, this falls back to other nodes.
		Spec: corev1.ServiceSpec{TrafficDistribution: new(corev1.ServiceTrafficDistributionPreferSameNode)},
	})
}

func prefersSameNode(s *corev1.Service) bool {
	return ptr.Deref(s.Spec.TrafficDistribution, "") == corev1.ServiceTrafficDistributionPreferSameNode
}

func daemonSet(from *appsv1.Deployment) *appsv1.DaemonSet {
	own := map[string]string{ownLabel: "local"}
	template := from.Spec.Template.DeepCopy()
	metav1.SetMetaDataLabel(&template.ObjectMeta, ownLabel, own[ownLabel])
	onEveryNode(&template.Spec)
	return &appsv1.DaemonSet{
		ObjectMeta: metav1.ObjectMeta{Name: DaemonSet, Namespace: metav1.NamespaceSystem, Labels: template.Labels},
		Spec: appsv1.DaemonSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: own},
			Template: *template,
			UpdateStrategy: appsv1.DaemonSetUpdateStrategy{
				Type: appsv1.RollingUpdateDaemonSetStrategyType,
				// A node's old pod stays until its new one is ready.
				RollingUpdate: &appsv1.RollingUpdateDaemonSet{MaxSurge: new(intstr.FromString("34%")), MaxUnavailable: new(intstr.FromInt32(0))},
			},
		},
	}
}

func onEveryNode(pod *corev1.PodSpec) {
	pod.Affinity, pod.TopologySpreadConstraints, pod.NodeName = nil, nil, ""
	pod.NodeSelector = map[string]string{corev1.LabelOSStable: "linux"}
	pod.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	pod.PriorityClassName, pod.Priority = "system-node-critical", nil
	for i := range pod.Containers {
		c := &pod.Containers[i]
		c.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError // status quotes it
		if c.Lifecycle == nil {
			c.Lifecycle = &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: drainSeconds}}}
		}
		// The node's pods have no other server until this one is not ready. kube-proxy
		// also keeps flows to a stopping pod until then, which must be within its lameduck.
		if p := c.ReadinessProbe; p != nil {
			p.PeriodSeconds, p.TimeoutSeconds, p.FailureThreshold = 1, 2, 2
		}
	}
}
