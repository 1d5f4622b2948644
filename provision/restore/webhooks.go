package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/ha-install/ha-install/provision/internal/admission"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/templates/timing"
)

// On new hosts no webhook's pod runs yet, and none can start before the install has written what the
// webhook may intercept. So each webhook gets a match condition that spares those requests. It still
// guards all others: no tenant's pod starts without its mutations. The condition is also the only
// record of the change, so any run can take it back.

// bypassName names our match condition.
const bypassName = "ha-install.io/restore"

const bypassPhase = "bypass-webhooks"

// webhookPodsTimeout is how long the webhooks' pods get to start after the cluster works.
const webhookPodsTimeout = 2 * time.Minute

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

// webhook is the part of a mutating or validating webhook that a restore needs.
type webhook struct {
	service    *admissionv1.ServiceReference // nil if it is called by URL
	conditions *[]admissionv1.MatchCondition
}

// webhookConfiguration is one configuration. Changes to its webhooks' conditions are stored by save.
type webhookConfiguration struct {
	webhooks []webhook
	save     func(context.Context) error
}

func listWebhooks(ctx context.Context, client *kube.Client) (all []webhookConfiguration, _ error) {
	mutating, validating := client.AdmissionregistrationV1().MutatingWebhookConfigurations(), client.AdmissionregistrationV1().ValidatingWebhookConfigurations()
	mutators, err := mutating.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, item := range mutators.Items {
		c := webhookConfiguration{save: func(ctx context.Context) error {
			_, err := mutating.Update(ctx, &item, metav1.UpdateOptions{})
			return err
		}}
		for i := range item.Webhooks {
			c.webhooks = append(c.webhooks, webhook{item.Webhooks[i].ClientConfig.Service, &item.Webhooks[i].MatchConditions})
		}
		all = append(all, c)
	}
	validators, err := validating.List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	for _, item := range validators.Items {
		c := webhookConfiguration{save: func(ctx context.Context) error {
			_, err := validating.Update(ctx, &item, metav1.UpdateOptions{})
			return err
		}}
		for i := range item.Webhooks {
			c.webhooks = append(c.webhooks, webhook{item.Webhooks[i].ClientConfig.Service, &item.Webhooks[i].MatchConditions})
		}
		all = append(all, c)
	}
	return all, nil
}

func isBypass(c admissionv1.MatchCondition) bool { return c.Name == bypassName }

// setBypass adds our condition to the webhooks that pods serve, or removes it. Those that fail open
// get it too, because each would delay every request by its timeout. own are the namespaces of the
// install; those of the webhooks' own pods are added.
func setBypass(ctx context.Context, client *kube.Client, on bool, own []string) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		all, err := listWebhooks(ctx, client)
		spared := slices.Clone(own)
		for _, c := range all {
			for _, w := range c.webhooks {
				if w.service != nil {
					spared = append(spared, w.service.Namespace)
				}
			}
		}
		for _, c := range all {
			if c.set(on, bypassExpression(spared)) {
				err = errors.Join(err, c.save(ctx))
			}
		}
		return err
	})
}

func (c webhookConfiguration) set(on bool, expression string) (changed bool) {
	for _, w := range c.webhooks {
		switch has := slices.ContainsFunc(*w.conditions, isBypass); {
		case has && !on:
			*w.conditions, changed = slices.DeleteFunc(*w.conditions, isBypass), true
		case !has && on && w.service != nil:
			*w.conditions, changed = append(*w.conditions, admissionv1.MatchCondition{Name: bypassName, Expression: expression}), true
		}
	}
	return changed
}

// bypass repeats until the first API server has stored the conditions.
func (r *newHostsRestore) bypass(ctx context.Context) error {
	own := []string{metav1.NamespaceSystem, metav1.NamespacePublic, kube.NodeLeases, flannel.Namespace}
	network, err := r.NetworkManifests()
	if err != nil {
		return err
	}
	for _, o := range network {
		if o.GetNamespace() != "" {
			own = append(own, o.GetNamespace())
		}
	}
	return phase.Wait(ctx, phase.Check{Name: "the webhooks to spare the restore", Every: 250 * time.Millisecond, Run: r.WithAPIOf(r.seed(), func(ctx context.Context, client *kube.Client) error {
		return errors.Join(setBypass(ctx, client, true, own), ctx.Err())
	})})
}

// bypassingWebhooks runs kubeadm init, which starts the API server and then writes to it at once. It
// repeats a rejected write for a minute.
func (r *newHostsRestore) bypassingWebhooks(ctx context.Context, init func(context.Context) error) error {
	if !r.oldCluster.webhooks {
		return init(ctx)
	}
	meanwhile, stop := context.WithCancel(ctx)
	var bypassing sync.WaitGroup
	bypassing.Go(func() { _ = r.bypass(meanwhile) }) // the phase after init reports a failure
	defer bypassing.Wait()
	defer stop()
	return init(ctx)
}

// bypassStages follow init, also in a resumed run: the interrupted one may have ended the bypass.
func (r *newHostsRestore) bypassStages() []phase.Stage {
	if !r.oldCluster.webhooks {
		return nil
	}
	return []phase.Stage{phase.One(phase.Phase{
		Name: bypassPhase,
		Done: func(ctx context.Context) (bool, error) { return r.Note.InitDone && r.bypassed(ctx), nil },
		Do: func(ctx context.Context) error {
			ctx, cancel := timing.WithTimeout(ctx, phase.DefaultGateTimeout, timing.StepTrips)
			defer cancel()
			return r.bypass(ctx)
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeObject, Name: "admission webhooks",
			Text: "until their pods run, they do not see the requests of the install, nor those in their own namespaces",
		}),
	})}
}

// bypassed reports whether all webhooks are known to have our condition.
func (r *newHostsRestore) bypassed(ctx context.Context) bool {
	client, err := r.API(ctx, r.seed())
	if err != nil {
		return false
	}
	all, err := listWebhooks(ctx, client)
	return err == nil && !slices.ContainsFunc(all, func(c webhookConfiguration) bool { return c.set(true, "") })
}

// afterBypass makes the phases that write to the API wait for the bypass too. A plan would otherwise
// try their writes as dry runs, which a webhook without a pod rejects.
func afterBypass(stages []phase.Stage) []phase.Stage {
	for _, stage := range stages {
		for i := range stage.Phases {
			if p := &stage.Phases[i]; p.Host == "" && slices.Contains(p.After, "init") {
				p.After = append(slices.Clone(p.After), bypassPhase)
			}
		}
	}
	return stages
}

// endBypassStages wait for the webhooks' pods first, because a webhook may intercept its own.
func (r *newHostsRestore) endBypassStages() []phase.Stage {
	if !r.oldCluster.webhooks {
		return nil
	}
	return []phase.Stage{phase.One(phase.Phase{
		Name: "restore-webhooks",
		Do: r.WithAPI(func(ctx context.Context, client *kube.Client) error {
			waiting, cancel := context.WithTimeout(ctx, webhookPodsTimeout)
			defer cancel()
			if err := phase.Wait(waiting, webhooksAnswer(client)); err != nil && ctx.Err() == nil {
				phase.Tell(ctx, "the webhooks are as in the backup, although not all answer: "+err.Error())
			}
			return errors.Join(setBypass(ctx, client, false, nil), ctx.Err())
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "admission webhooks", Text: "as in the backup again"}),
	})}
}

// thenEndBypass is for a backup that was taken before a restore to new hosts had finished, and so has our condition.
func (r *InPlace) thenEndBypass(p phase.Phase) phase.Phase {
	first, end := p.Do, r.WithAPI(func(ctx context.Context, client *kube.Client) error { return setBypass(ctx, client, false, nil) })
	p.Do = func(ctx context.Context) error {
		if err := first(ctx); err != nil {
			return err
		}
		return end(ctx)
	}
	return p
}

func webhooksAnswer(client *kube.Client) phase.Check {
	return phase.Check{Name: "the webhooks' pods", Run: func(ctx context.Context) error {
		dead, err := admission.DeadWebhooks(ctx, client)
		for _, w := range dead {
			err = errors.Join(err, fmt.Errorf("%s; run: %s", w, w.Fix()))
		}
		return err
	}}
}
