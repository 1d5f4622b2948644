package admission

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/ha-install/ha-install/provision/kube"
)

// A bypass is a match condition on a webhook that spares the requests which bring a cluster back. The
// webhook still guards all others: no tenant's pod starts without its mutations. The condition is also
// the only record of the change, so any run can take it back.

// The names of our match conditions. They differ, because the bypass of a restore outlasts single writes.
const (
	forRestore = "ha-install.io/restore"
	forRepair  = "ha-install.io/repair"
)

// bypassExpression is true for the requests that still go to a webhook. It spares administrators,
// kubelets, the control plane, Nodes and their certificates, and the given namespaces.
func bypassExpression(namespaces []string) string {
	var quoted []string
	for _, namespace := range slices.Compact(slices.Sorted(slices.Values(namespaces))) {
		quoted = append(quoted, strconv.Quote(namespace))
	}
	return `!(has(request.userInfo.groups) && request.userInfo.groups.exists(g, g in ["system:masters", "kubeadm:cluster-admins", "system:nodes"])` +
		` || request.resource.resource in ["nodes", "certificatesigningrequests"]` +
		` || has(request.namespace) && (request.namespace.startsWith("ha-install-") || request.namespace in [` + strings.Join(quoted, ", ") + `]))`
}

// hook is the part of a mutating or validating webhook that a bypass needs.
type hook struct {
	name       string
	service    *admissionv1.ServiceReference // nil if it is called by URL
	conditions *[]admissionv1.MatchCondition
}

func (h hook) has(condition string) bool {
	return slices.ContainsFunc(*h.conditions, func(c admissionv1.MatchCondition) bool { return c.Name == condition })
}

// configuration is a list of webhooks. Changes to their conditions are stored by save.
type configuration struct {
	hooks []hook
	save  func(context.Context) error
}

func listConfigurations(ctx context.Context, client *kube.Client) (all []configuration, _ error) {
	mutators, validators, err := listBoth(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, item := range mutators.Items {
		c := configuration{save: func(ctx context.Context) error {
			_, err := client.AdmissionregistrationV1().MutatingWebhookConfigurations().Update(ctx, &item, metav1.UpdateOptions{})
			return err
		}}
		for i, w := range item.Webhooks {
			c.hooks = append(c.hooks, hook{w.Name, w.ClientConfig.Service, &item.Webhooks[i].MatchConditions})
		}
		all = append(all, c)
	}
	for _, item := range validators.Items {
		c := configuration{save: func(ctx context.Context) error {
			_, err := client.AdmissionregistrationV1().ValidatingWebhookConfigurations().Update(ctx, &item, metav1.UpdateOptions{})
			return err
		}}
		for i, w := range item.Webhooks {
			c.hooks = append(c.hooks, hook{w.Name, w.ClientConfig.Service, &item.Webhooks[i].MatchConditions})
		}
		all = append(all, c)
	}
	return all, nil
}

func listBoth(ctx context.Context, client *kube.Client) (
	mutating *admissionv1.MutatingWebhookConfigurationList, validating *admissionv1.ValidatingWebhookConfigurationList, _ error,
) {
	var group errgroup.Group
	group.Go(func() (err error) {
		mutating, err = client.AdmissionregistrationV1().MutatingWebhookConfigurations().List(ctx, metav1.ListOptions{})
		return err
	})
	group.Go(func() (err error) {
		validating, err = client.AdmissionregistrationV1().ValidatingWebhookConfigurations().List(ctx, metav1.ListOptions{})
		return err
	})
	if err := group.Wait(); err != nil {
		return nil, nil, fmt.Errorf("listing admission webhooks: %w", err)
	}
	return mutating, validating, nil
}

// anyHook reports whether some webhook is so.
func anyHook(ctx context.Context, client *kube.Client, is func(hook) bool) (bool, error) {
	all, err := listConfigurations(ctx, client)
	return slices.ContainsFunc(all, func(c configuration) bool { return slices.ContainsFunc(c.hooks, is) }), err
}

// addCondition bypasses the chosen webhooks. It spares the given namespaces, and those of all webhooks' pods.
func addCondition(ctx context.Context, client *kube.Client, name string, namespaces []string, chosen func(hook) bool) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		all, err := listConfigurations(ctx, client)
		spared := slices.Clone(namespaces)
		for _, c := range all {
			for _, h := range c.hooks {
				if h.service != nil {
					spared = append(spared, h.service.Namespace)
				}
			}
		}
		condition := admissionv1.MatchCondition{Name: name, Expression: bypassExpression(spared)}
		return errors.Join(err, edit(ctx, all, func(h hook) {
			if chosen(h) && !h.has(name) {
				*h.conditions = append(*h.conditions, condition)
			}
		}))
	})
}

func removeConditions(ctx context.Context, client *kube.Client, names ...string) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		all, err := listConfigurations(ctx, client)
		return errors.Join(err, edit(ctx, all, func(h hook) {
			*h.conditions = slices.DeleteFunc(*h.conditions, func(c admissionv1.MatchCondition) bool { return slices.Contains(names, c.Name) })
		}))
	})
}

// edit stores the configurations in which change has added or removed a condition.
func edit(ctx context.Context, all []configuration, change func(hook)) (err error) {
	for _, c := range all {
		changed := false
		for _, h := range c.hooks {
			before := len(*h.conditions)
			change(h)
			changed = changed || len(*h.conditions) != before
		}
		if changed {
			err = errors.Join(err, c.save(ctx))
		}
	}
	return err
}

func servedByPods(h hook) bool { return h.service != nil }

// BypassAll bypasses the webhooks that pods serve, until EndAllBypasses. It is for a cluster in which no
// pod runs yet. Those that fail open are included, because each would delay every request by its timeout.
// own are the namespaces of the install.
func BypassAll(ctx context.Context, client *kube.Client, own []string) error {
	return addCondition(ctx, client, forRestore, own, servedByPods)
}

// AllBypassed reports whether BypassAll would change nothing.
func AllBypassed(ctx context.Context, client *kube.Client) (bool, error) {
	lacking, err := anyHook(ctx, client, func(h hook) bool { return servedByPods(h) && !h.has(forRestore) })
	return !lacking && err == nil, err
}

// EndAllBypasses removes every condition of ours, whichever run has added it.
func EndAllBypasses(ctx context.Context, client *kube.Client) error {
	return removeConditions(ctx, client, forRestore, forRepair)
}
