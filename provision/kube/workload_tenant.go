package kube

import (
	"context"
	"errors"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// likeATenant gives a pod the cluster's default tolerations, and prefers a node without requiring it.
func likeATenant(spec corev1.PodSpec, node string) corev1.PodSpec {
	spec.Tolerations = nil
	spec.TerminationGracePeriodSeconds = new(int64(1)) // with 0, an eviction would not wait for the kubelet
	on := corev1.NodeSelectorRequirement{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}
	spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{
		PreferredDuringSchedulingIgnoredDuringExecution: []corev1.PreferredSchedulingTerm{
			{Weight: 100, Preference: corev1.NodeSelectorTerm{MatchFields: []corev1.NodeSelectorRequirement{on}}},
		},
	}}
	return spec
}

// StatefulSet returns the workload as a StatefulSet.
func (w Workload) StatefulSet() *appsv1.StatefulSet {
	return &appsv1.StatefulSet{
		ObjectMeta: metav1.ObjectMeta{Name: w.Name, Labels: w.labels()},
		Spec: appsv1.StatefulSetSpec{
			ServiceName: w.Name, Selector: &metav1.LabelSelector{MatchLabels: w.labels()},
			Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: w.labels()}, Spec: w.podSpec()},
		},
	}
}

// DeployStateful makes the workload as a StatefulSet.
func (c *Client) DeployStateful(ctx context.Context, w Workload) error {
	_, err := c.AppsV1().StatefulSets(w.Namespace).Create(ctx, w.StatefulSet(), metav1.CreateOptions{})
	return err
}

// Expose makes a Service for the workload's pods.
func (c *Client) Expose(ctx context.Context, w Workload) error {
	_, err := c.CoreV1().Services(w.Namespace).Create(ctx, &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: w.Name, Labels: w.labels()},
		Spec:       corev1.ServiceSpec{Selector: w.labels(), Ports: []corev1.ServicePort{{Port: probePort}}},
	}, metav1.CreateOptions{})
	return err
}

// SendsTo reports whether the workload's Service sends requests to a pod on the node.
func (c *Client) SendsTo(ctx context.Context, w Workload, node string) (bool, error) {
	own := metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=" + w.Name}
	list, err := c.DiscoveryV1().EndpointSlices(w.Namespace).List(ctx, own)
	if err != nil {
		return false, err
	}
	isReadyThere := func(e discoveryv1.Endpoint) bool {
		return e.NodeName != nil && *e.NodeName == node && (e.Conditions.Ready == nil || *e.Conditions.Ready)
	}
	return slices.ContainsFunc(list.Items, func(s discoveryv1.EndpointSlice) bool { return slices.ContainsFunc(s.Endpoints, isReadyThere) }), nil
}

// ReadyOn returns the nodes of the workload's ready pods.
func (c *Client) ReadyOn(ctx context.Context, w Workload) (nodes []string, _ error) {
	list, err := c.CoreV1().Pods(w.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=" + w.Name})
	if err != nil {
		return nil, err
	}
	for _, p := range list.Items {
		if p.DeletionTimestamp == nil && PodIsReady(&p) {
			nodes = append(nodes, p.Spec.NodeName)
		}
	}
	return nodes, nil
}

// DeleteStatefulAndService deletes the workload's StatefulSet and Service, where it has them.
func (c *Client) DeleteStatefulAndService(ctx context.Context, w Workload) error {
	return errors.Join(slices.DeleteFunc([]error{
		c.AppsV1().StatefulSets(w.Namespace).Delete(ctx, w.Name, metav1.DeleteOptions{}),
		c.CoreV1().Services(w.Namespace).Delete(ctx, w.Name, metav1.DeleteOptions{}),
	}, apierrors.IsNotFound)...)
}
