package clusterdns

import (
	"context"
	"embed"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
)

//go:embed *.pl
var scripts embed.FS

const kubeadmReplicas = 2

var expireFlows = shell.Script(scripts, "clusterdns/expire-flows.pl", nil)

// ExpireFlowsCommand lets a node's idle UDP flows to these pods expire, and prints their number.
//
// A lookup that reuses a source port follows its old conntrack entry, even to a
// pod that is gone. kube-proxy deletes such entries late, and with them the
// answers that are under way. An entry that expires loses nothing.
func ExpireFlowsCommand(podIPs ...string) []string {
	return append([]string{"perl", "-e", expireFlows}, podIPs...)
}

// Redundant reports whether the Deployment has kubeadm's replica count, not one
// that a user or an autoscaler chose. A drain that evicts its pods loses lookups.
func Redundant(ctx context.Context, c *kube.Client) (bool, error) {
	d, err := c.AppsV1().Deployments(metav1.NamespaceSystem).Get(ctx, kube.CoreDNS, metav1.GetOptions{})
	if err == nil {
		_, err = c.CoreV1().Services(metav1.NamespaceSystem).Get(ctx, Service, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil && redundant(d), err
}

func redundant(d *appsv1.Deployment) bool {
	scaled := slices.ContainsFunc(d.ManagedFields, func(f metav1.ManagedFieldsEntry) bool { return f.Subresource == "scale" })
	return ptr.Deref(d.Spec.Replicas, 1) == kubeadmReplicas && !scaled
}

// ScaleDown takes a redundant Deployment to 0 replicas, which kubeadm's upgrades keep.
func ScaleDown(ctx context.Context, c *kube.Client) error {
	deployments := c.AppsV1().Deployments(metav1.NamespaceSystem)
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		d, err := deployments.Get(ctx, kube.CoreDNS, metav1.GetOptions{})
		if err != nil || !redundant(d) {
			return err
		}
		d.Spec.Replicas = new(int32(0))
		_, err = deployments.Update(ctx, d, metav1.UpdateOptions{})
		return err
	})
}

// Leaving returns the addresses of DNS pods that are stopping, or about to.
func Leaving(ctx context.Context, c *kube.Client) ([]string, error) {
	d, err := c.AppsV1().Deployments(metav1.NamespaceSystem).Get(ctx, kube.CoreDNS, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	set, err := c.AppsV1().DaemonSets(metav1.NamespaceSystem).Get(ctx, DaemonSet, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	pods, err := c.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: "k8s-app=" + Service})
	if err != nil {
		return nil, err
	}
	var ips []string
	for _, p := range pods.Items {
		if p.Status.Phase == corev1.PodRunning && !p.Spec.HostNetwork && leaving(&p, d, set) {
			for _, ip := range p.Status.PodIPs {
				ips = append(ips, ip.IP)
			}
		}
	}
	return ips, nil
}

func leaving(p *corev1.Pod, d *appsv1.Deployment, set *appsv1.DaemonSet) bool {
	switch {
	case p.DeletionTimestamp != nil:
		return true
	case p.Labels[ownLabel] != "":
		return p.Labels["pod-template-generation"] != set.Annotations[appsv1.DeprecatedTemplateGeneration]
	}
	return ptr.Deref(d.Spec.Replicas, 1) == 0 && strings.HasPrefix(p.Name, d.Name+"-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]+"-")
}

// RetryPending makes kubelets try again to start the DNS pods that have not started. On a new node,
// the first attempt comes before the pod network, and the next one over 10 s later. Any change to
// a pod ends that wait.
func RetryPending(ctx context.Context, c kubernetes.Interface) error {
	pods := c.CoreV1().Pods(metav1.NamespaceSystem)
	list, err := pods.List(ctx, metav1.ListOptions{LabelSelector: "k8s-app=" + Service})
	if err != nil {
		return err
	}
	for _, p := range list.Items {
		// The pod of a reinstalled host is still called running.
		if p.Labels[ownLabel] == "" || p.Status.Phase != corev1.PodPending && !slices.ContainsFunc(p.Status.ContainerStatuses, creating) {
			continue
		}
		patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"ha-install.io/retried":%q}}}`, p.ResourceVersion)
		if _, err := pods.Patch(ctx, p.Name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}

func creating(c corev1.ContainerStatus) bool {
	return c.State.Waiting != nil && c.State.Waiting.Reason == "ContainerCreating"
}
