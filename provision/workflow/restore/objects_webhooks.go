package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/kube/objects"
)

// A webhook's configuration outlives the namespace of its pods. It then rejects what it intercepts, which may be the very
// Secrets and pods that it needs. So it is bypassed until it answers again. A dead webhook of another namespace is obeyed.

// findOwnWebhooks fills ownWebhooks and bypassLeft. live has the cluster's object for each one of the set.
func (r *objectRestore) findOwnWebhooks(ctx context.Context, live []*unstructured.Unstructured) (err error) {
	if r.bypassLeft, err = admission.BypassLeft(ctx, r.api); err != nil {
		return err
	}
	var services []string
	for i, o := range r.Set.Objects {
		if o.Is(objects.Services) && (len(r.writes) > 0 || live[i].GetAnnotations()[objects.RestoredFrom] == r.Backup) {
			services = append(services, o.GetNamespace()+"/"+o.GetName())
		}
	}
	if len(services) == 0 {
		return nil
	}
	dead, err := admission.DeadWebhooks(ctx, r.api)
	for _, w := range dead {
		if slices.Contains(services, w.Service) {
			r.ownWebhooks = append(r.ownWebhooks, w.Name)
		}
	}
	return err
}

// despiteOwnWebhooks returns the stages of the writes. If one fails, the webhooks are as they were.
func (r *objectRestore) despiteOwnWebhooks(writes ...phase.Phase) (stages []phase.Stage) {
	bypasses := len(r.ownWebhooks) > 0
	if bypasses {
		writes = slices.Insert(writes, 0, r.bypassWebhooks())
	}
	for _, p := range writes {
		if do := p.Do; bypasses {
			p.Do = func(ctx context.Context) error {
				if err := do(ctx); err != nil {
					return errors.Join(err, admission.EndBypass(ctx, r.api))
				}
				return nil
			}
		}
		stages = append(stages, phase.One(p))
	}
	if bypasses || r.bypassLeft {
		stages = append(stages, phase.One(r.endBypass()))
	}
	return stages
}

func (r *objectRestore) bypassWebhooks() phase.Phase {
	return phase.Phase{
		Name: bypassPhase,
		Do:   func(ctx context.Context) error { return admission.Bypass(ctx, r.api, r.ownWebhooks) },
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeObject, Name: "admission webhooks " + strings.Join(r.ownWebhooks, ", "),
			Text: "their pods are among the restored objects; until those run, they see neither this restore nor the requests in their own namespaces",
		}),
	}
}

// endBypass waits for the webhooks' pods first, because a webhook may intercept its own.
func (r *objectRestore) endBypass() phase.Phase {
	answer := phase.Check{Name: "the webhooks' pods", Run: func(ctx context.Context) error {
		dead, err := admission.DeadWebhooks(ctx, r.api)
		for _, w := range dead {
			if slices.Contains(r.ownWebhooks, w.Name) {
				err = errors.Join(err, fmt.Errorf("%s; run: %s", w, w.Fix()))
			}
		}
		return err
	}}
	return phase.Phase{
		Name: "restore-webhooks",
		Do: func(ctx context.Context) error {
			waiting, cancel := context.WithTimeout(ctx, webhookPodsTimeout)
			defer cancel()
			if err := phase.Wait(waiting, answer); err != nil && ctx.Err() == nil {
				phase.Tell(ctx, "warning: the objects are back, but a webhook does not answer yet: "+err.Error())
			}
			return errors.Join(admission.EndBypass(ctx, r.api), ctx.Err())
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "admission webhooks", Text: "see all requests again"}),
	}
}

// bypassIsUnderWay reports whether a write has failed on a bypassed webhook. An API server sees the bypass a moment late.
func (r *objectRestore) bypassIsUnderWay(err error) bool {
	return admission.Unanswered(err) && slices.ContainsFunc(r.ownWebhooks, func(name string) bool { return strings.Contains(err.Error(), `"`+name+`"`) })
}
