package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/templates/timing"
)

// On new hosts no webhook's pod runs yet, and none can start before the install has written what the
// webhook may intercept. So each webhook is bypassed for those requests; see package admission.

const bypassPhase = "bypass-webhooks"

// webhookPodsTimeout is how long the webhooks' pods get to start after the cluster works.
const webhookPodsTimeout = 2 * time.Minute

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
	bypassAll := r.WithAPIOf(r.seed(), func(ctx context.Context, client *kube.Client) error {
		return errors.Join(admission.BypassAll(ctx, client, own), ctx.Err())
	})
	return phase.Wait(ctx, phase.Check{Name: "the webhooks to spare the restore", Every: 250 * time.Millisecond, Run: bypassAll})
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
	all, err := admission.AllBypassed(ctx, client)
	return err == nil && all
}

// afterBypass makes a phase that writes to the API wait for the bypass too. A plan would otherwise
// try its writes as dry runs, which a webhook without a pod rejects.
func afterBypass(p phase.Phase) phase.Phase {
	if p.Host == "" && slices.Contains(p.After, "init") {
		p.After = append(slices.Clone(p.After), bypassPhase)
	}
	return p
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
			return errors.Join(admission.EndAllBypasses(ctx, client), ctx.Err())
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "admission webhooks", Text: "as in the backup again"}),
	})}
}

// withoutDeadWebhooks is for a step that waits for what a kubelet or a controller writes.
func (r *InPlace) withoutDeadWebhooks(p phase.Phase) phase.Phase {
	do := p.Do
	p.Do = r.WithAPI(func(ctx context.Context, client *kube.Client) error {
		return admission.WithoutDeadWebhooks(ctx, client, phase.Teller(ctx), do)
	})
	return p
}

// thenEndBypass is for a backup that was taken before a restore to new hosts had finished, and so has our condition.
func (r *InPlace) thenEndBypass(p phase.Phase) phase.Phase {
	first, end := p.Do, r.WithAPI(func(ctx context.Context, client *kube.Client) error { return admission.EndAllBypasses(ctx, client) })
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
