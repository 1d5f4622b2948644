package clusterdns

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ha-install/ha-install/provision/kube"
)

// Servers is what the API knows of the cluster's DNS.
type Servers struct {
	ServiceIP string
	sameNode  bool           // the Service prefers the client's node
	pods      map[string]pod // the best one of each node
	dualStack bool           // peers are asked in both families
	policy    string         // a NetworkPolicy that limits who may ask the pods
	objects   map[string]*corev1.Pod
}

type pod struct {
	name, ip string
	ipv6     string // "" without one
	trouble  string // "" when it is ready
}

// Find reads the Service kube-dns and its pods. It returns nil without that Service.
func Find(ctx context.Context, c *kube.Client) (*Servers, error) {
	service, err := c.CoreV1().Services(metav1.NamespaceSystem).Get(ctx, Service, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the DNS Service: %w", err)
	}
	s := &Servers{ServiceIP: service.Spec.ClusterIP, pods: map[string]pod{}, sameNode: prefersSameNode(service)}
	if len(service.Spec.Selector) == 0 {
		return s, nil
	}
	pods, err := c.PodsByNode(ctx, service.Spec.Selector)
	if err != nil {
		return nil, fmt.Errorf("reading the DNS pods: %w", err)
	}
	policies, err := c.NetworkingV1().NetworkPolicies(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("reading the network policies: %w", err)
	}
	s.objects = pods
	for node, p := range pods {
		s.pods[node] = pod{name: p.Name, ip: p.Status.PodIP, ipv6: kube.PodIPv6(p), trouble: kube.PodTrouble(p)}
		s.policy = cmp.Or(s.policy, isolatedBy(policies.Items, p))
	}
	return s, nil
}

// Pods returns the DNS pod of each node.
func (s *Servers) Pods() map[string]*corev1.Pod { return s.objects }

// InBothFamilies returns servers whose surveys test the pod network over IPv6 too.
func (s *Servers) InBothFamilies() *Servers {
	both := *s
	both.dualStack = true
	return &both
}

// isolatedBy names a policy that limits connections to the pod, or "".
func isolatedBy(policies []networkingv1.NetworkPolicy, p *corev1.Pod) string {
	for _, policy := range policies {
		selector, err := metav1.LabelSelectorAsSelector(&policy.Spec.PodSelector)
		if err == nil && selector.Matches(labels.Set(p.Labels)) && slices.Contains(policy.Spec.PolicyTypes, networkingv1.PolicyTypeIngress) {
			return policy.Name
		}
	}
	return ""
}

func (s *Servers) readyOn(node string) bool {
	p, there := s.pods[node]
	return there && p.trouble == ""
}
