package kube

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
)

// kubeadm's addons, named as their workloads in kube-system and their containers.
const (
	CoreDNS   = "coredns"
	KubeProxy = "kube-proxy"
)

// Addon is the rollout state of a kubeadm addon.
type Addon struct {
	Image      string
	Generation int64  // increases with each rollout
	Waiting    string // what the rollout waits for; "" when complete
}

// Addon reads CoreDNS's Deployment or kube-proxy's DaemonSet; a NotFound error
// when the cluster has none.
func (c *Client) Addon(ctx context.Context, name string) (Addon, error) {
	if name == KubeProxy {
		return c.Daemons(ctx, metav1.NamespaceSystem, name)
	}
	d, err := c.AppsV1().Deployments(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return Addon{}, err
	}
	wanted := int32(1) // the API's own default
	if d.Spec.Replicas != nil {
		wanted = *d.Spec.Replicas
	}
	s := d.Status
	return addon("Deployment "+name, d.Spec.Template.Spec, d.Generation, s.ObservedGeneration, wanted, s.UpdatedReplicas, s.AvailableReplicas)
}

// Daemons reads the rollout state of a DaemonSet.
func (c *Client) Daemons(ctx context.Context, namespace, name string) (Addon, error) {
	ds, err := c.AppsV1().DaemonSets(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return Addon{}, err
	}
	s := ds.Status
	return addon("DaemonSet "+name, ds.Spec.Template.Spec, ds.Generation, s.ObservedGeneration, s.DesiredNumberScheduled, s.UpdatedNumberScheduled, s.NumberAvailable)
}

// addon evaluates the status fields that Deployments and DaemonSets share.
func addon(what string, pod corev1.PodSpec, generation, seen int64, wanted, updated, available int32) (Addon, error) {
	if len(pod.Containers) == 0 {
		return Addon{}, fmt.Errorf("%s has no container", what)
	}
	a := Addon{Image: pod.Containers[0].Image, Generation: generation}
	switch {
	case seen < generation:
		a.Waiting = what + ": no controller has seen the change yet"
	case updated < wanted || available < wanted:
		a.Waiting = fmt.Sprintf("%s: of %d pods, %d are updated and %d are available", what, wanted, updated, available)
	}
	return a, nil
}

// StaleProxies reports whether a kube-proxy pod started before its ConfigMap last changed,
// and so runs with the old configuration. It is false without kube-proxy.
func (c *Client) StaleProxies(ctx context.Context) (bool, error) {
	cm, err := c.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, KubeProxy, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	pods, err := c.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: "k8s-app=" + KubeProxy})
	if err != nil {
		return false, err
	}
	for _, change := range cm.ManagedFields {
		for _, pod := range pods.Items {
			if pod.Status.StartTime.Before(change.Time) {
				return true, nil
			}
		}
	}
	return false, nil
}

// restartedAt is the annotation that "kubectl rollout restart" sets.
const restartedAt = "kubectl.kubernetes.io/restartedAt"

// RestartDaemons starts a rolling restart of a DaemonSet.
func (c *Client) RestartDaemons(ctx context.Context, namespace, name string) error {
	sets := c.AppsV1().DaemonSets(namespace)
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		ds, err := sets.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		metav1.SetMetaDataAnnotation(&ds.Spec.Template.ObjectMeta, restartedAt, time.Now().UTC().Format(time.RFC3339))
		_, err = sets.Update(ctx, ds, metav1.UpdateOptions{})
		return err
	})
}
