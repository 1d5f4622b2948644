// Package admission finds the extensions of the API server that do not answer: admission
// webhooks and aggregated APIs. It also lets a repair bypass such a webhook.
package admission

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/kube"
)

// Webhook is an admission webhook. While one that fails closed is dead, the API server rejects every
// request that it intercepts.
type Webhook struct {
	Kind          string `json:"kind"` // ValidatingWebhookConfiguration or MutatingWebhookConfiguration
	Configuration string `json:"configuration"`
	Name          string `json:"name"`
	Service       string `json:"service"` // "namespace/name"
	Why           string `json:"why"`     // why it is dead, completing "its Service ..."; "" if it is not

	service             admissionv1.ServiceReference
	rules               []admissionv1.RuleWithOperations
	namespaces, objects *metav1.LabelSelector
	conditional         bool // it has match conditions
	serving             []discoveryv1.Endpoint
	open                bool
	url, clusterIP      string
	caBundle            []byte
}

func (w Webhook) String() string {
	return fmt.Sprintf("the webhook %s (%s %s) rejects requests for %s: its Service %s %s",
		w.Name, w.Kind, w.Configuration, cmp.Or(strings.Join(w.resources(), ", "), "nothing"), w.Service, w.Why)
}

// Fix returns what to run. Without its Service, a webhook is the leftover of an uninstalled program.
func (w Webhook) Fix() string {
	command, _ := w.Advice()
	return command.String()
}

// Advice returns the command of Fix, and whether it removes a leftover. Otherwise it only shows more.
func (w Webhook) Advice() (_ advice.Command, removes bool) {
	if w.Why == missing {
		return w.Removal(), true
	}
	return advice.New("kubectl -n %s describe service %s", w.service.Namespace, w.service.Name), false
}

func (w Webhook) resources() []string {
	var all []string
	for _, r := range w.rules {
		all = append(all, r.Resources...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Intercepts reports whether the webhook's rules cover a request. resource may name a subresource,
// as in "pods/eviction". The webhook's selectors may still exempt the request.
func (w Webhook) Intercepts(op admissionv1.OperationType, group, resource string) bool {
	name, sub, _ := strings.Cut(resource, "/")
	return slices.ContainsFunc(w.rules, func(r admissionv1.RuleWithOperations) bool {
		return covers(r.Operations, op) && covers(r.APIGroups, group) && slices.ContainsFunc(r.Resources, func(pattern string) bool {
			of, below, _ := strings.Cut(pattern, "/")
			return (of == "*" || of == name) && (below == "*" || below == sub)
		})
	})
}

func covers[T ~string](patterns []T, value T) bool {
	return slices.Contains(patterns, "*") || slices.Contains(patterns, value)
}

// servicesAtOnce bounds the Services that are read in parallel.
const servicesAtOnce = 16

// DeadWebhooks returns those of Webhooks whose Service cannot answer.
func DeadWebhooks(ctx context.Context, client *kube.Client) ([]Webhook, error) {
	hooks, err := Webhooks(ctx, client)
	return slices.DeleteFunc(hooks, func(w Webhook) bool { return w.Why == "" }), err
}

// Webhooks returns the webhooks that fail closed. It omits those that are called by URL: only the
// API server knows whether it reaches them.
func Webhooks(ctx context.Context, client *kube.Client) ([]Webhook, error) {
	hooks, err := configured(ctx, client)
	if err != nil {
		return nil, err
	}
	return withServices(ctx, client, slices.DeleteFunc(hooks, func(w Webhook) bool { return w.open || w.ByURL() }))
}

// AllWebhooks also returns those that fail open, or are called by URL.
func AllWebhooks(ctx context.Context, client *kube.Client) ([]Webhook, error) {
	hooks, err := configured(ctx, client)
	if err != nil {
		return nil, err
	}
	return withServices(ctx, client, hooks)
}

func withServices(ctx context.Context, client *kube.Client, hooks []Webhook) ([]Webhook, error) {
	byService := map[string][]*Webhook{}
	for i, w := range hooks {
		if !w.ByURL() {
			byService[w.Service] = append(byService[w.Service], &hooks[i])
		}
	}
	var group errgroup.Group
	group.SetLimit(servicesAtOnce)
	for _, served := range byService {
		group.Go(func() error {
			service, endpoints, err := readService(ctx, client, served[0].service)
			for _, w := range served {
				w.serving = serving(endpoints)
				w.Why = w.whyDead(service)
				if service != nil {
					w.clusterIP = service.Spec.ClusterIP
				}
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return hooks, nil
}

// configured lists the webhooks that intercept something.
func configured(ctx context.Context, client *kube.Client) ([]Webhook, error) {
	mutating, validating, err := listBoth(ctx, client)
	if err != nil {
		return nil, err
	}
	var hooks []Webhook
	add := func(w Webhook, policy *admissionv1.FailurePolicyType, at admissionv1.WebhookClientConfig) {
		w.open, w.caBundle = policy != nil && *policy == admissionv1.Ignore, at.CABundle
		if at.Service != nil {
			w.service, w.Service = *at.Service, at.Service.Namespace+"/"+at.Service.Name
		} else if at.URL != nil {
			w.url = *at.URL
		}
		if len(w.rules) > 0 {
			hooks = append(hooks, w)
		}
	}
	for _, c := range mutating.Items {
		for _, w := range c.Webhooks {
			add(Webhook{
				Kind: "MutatingWebhookConfiguration", Configuration: c.Name, Name: w.Name,
				rules: w.Rules, namespaces: w.NamespaceSelector, objects: w.ObjectSelector, conditional: len(w.MatchConditions) > 0,
			}, w.FailurePolicy, w.ClientConfig)
		}
	}
	for _, c := range validating.Items {
		for _, w := range c.Webhooks {
			add(Webhook{
				Kind: "ValidatingWebhookConfiguration", Configuration: c.Name, Name: w.Name,
				rules: w.Rules, namespaces: w.NamespaceSelector, objects: w.ObjectSelector, conditional: len(w.MatchConditions) > 0,
			}, w.FailurePolicy, w.ClientConfig)
		}
	}
	return hooks, nil
}

// readService returns a nil Service if there is none.
func readService(ctx context.Context, client *kube.Client, ref admissionv1.ServiceReference) (service *corev1.Service, endpoints []discoveryv1.EndpointSlice, err error) {
	var group errgroup.Group
	group.Go(func() error {
		found, err := client.CoreV1().Services(ref.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		service = found
		return err
	})
	group.Go(func() error {
		list, err := client.DiscoveryV1().EndpointSlices(ref.Namespace).List(ctx, metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=" + ref.Name})
		if err == nil {
			endpoints = list.Items
		}
		return err
	})
	if err := group.Wait(); err != nil {
		return nil, nil, fmt.Errorf("reading the webhook's Service %s/%s: %w", ref.Namespace, ref.Name, err)
	}
	return service, endpoints, nil
}

const (
	missing     = "does not exist"
	defaultPort = 443
)

// whyDead returns "" if the Service may answer.
func (w Webhook) whyDead(service *corev1.Service) string {
	port := *cmp.Or(w.service.Port, new(int32(defaultPort)))
	switch {
	case service == nil:
		return missing
	case service.Spec.Type == corev1.ServiceTypeExternalName:
		return ""
	case !slices.ContainsFunc(service.Spec.Ports, func(p corev1.ServicePort) bool { return p.Port == port }):
		return fmt.Sprintf("has no port %d", port)
	case len(w.serving) == 0:
		return "has no ready pod"
	}
	return ""
}

func serving(all []discoveryv1.EndpointSlice) (endpoints []discoveryv1.Endpoint) {
	for _, slice := range all {
		for _, e := range slice.Endpoints {
			// kube-proxy falls back on endpoints that terminate but still serve.
			if c := e.Conditions; c.Ready == nil || *c.Ready || c.Serving != nil && *c.Serving {
				endpoints = append(endpoints, e)
			}
		}
	}
	return endpoints
}
