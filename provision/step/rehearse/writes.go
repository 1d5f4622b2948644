package rehearse

import (
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/kube/workload"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

var dryPatch = metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}

// writes tries each kind of write that the work needs, besides evictions.
func (r *rehearsal) writes(ctx context.Context) (findings, error) {
	var trials []func() (findings, error)
	if r.ConfigMaps {
		trials = append(trials, func() (findings, error) {
			_, err := r.client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Patch(ctx, layout.KubeadmConfigMap, types.MergePatchType, []byte("{}"), dryPatch)
			return r.tried("update ConfigMaps in "+metav1.NamespaceSystem, err)
		})
	}
	if len(r.Drains) > 0 {
		trials = append(trials, func() (findings, error) {
			_, err := r.client.CoreV1().Nodes().Patch(ctx, r.Drains[0], types.MergePatchType, []byte(`{"spec":{"unschedulable":true}}`), dryPatch)
			return r.tried("cordon "+r.Drains[0], err)
		})
	}
	for _, set := range r.Daemons {
		trials = append(trials, func() (findings, error) { return r.tryRollout(ctx, set) })
	}
	found, err := parallel.Try(requestsAtOnce, trials, func(try func() (findings, error)) (findings, error) { return try() })
	return slices.Concat(found...), err
}

// tryRollout matters most: a rollout deletes a node's pod first, and may then be unable to replace it.
func (r *rehearsal) tryRollout(ctx context.Context, name types.NamespacedName) (findings, error) {
	set, err := r.client.AppsV1().DaemonSets(name.Namespace).Patch(ctx, name.Name, types.MergePatchType, []byte("{}"), dryPatch)
	if err != nil {
		return r.tried("update DaemonSet "+name.String(), err)
	}
	owner := metav1.NewControllerRef(set, appsv1.SchemeGroupVersion.WithKind("DaemonSet"))
	refusal, err := workload.TryPod(ctx, r.client, *owner, name.Namespace, set.Spec.Template, true)
	return r.refused("replace the pods of DaemonSet "+name.String(), refusal.AfterDeletion()), err
}

func (r *rehearsal) tried(action string, answer error) (findings, error) {
	refusal, err := workload.Refused(answer, true)
	return r.refused(action, refusal), err
}

// refused returns the finding for an action that the API server would refuse. refusal may be nil.
func (r *rehearsal) refused(action string, refusal *workload.Refusal) findings {
	if refusal == nil {
		return nil
	}
	f := refuseIf(refusal.Certain && !r.resumes(),
		&failure.ConflictError{What: "the run could not " + action, Why: refusal.Message, Run: remedy(refusal, "") + "; then the same command again"},
		"the run may be unable to "+action+": "+refusal.Message)
	f.mayPass = mayPass(refusal)
	return findings{f}
}

// mayPass is true for a webhook that may be restarting, and false if even its Service is missing.
func mayPass(refusal *workload.Refusal) bool {
	return refusal.WebhookFailed() && !strings.HasSuffix(refusal.Message, "not found")
}

// remedy says what ends a refusal. namespace is where quotas apply, if it is known.
func remedy(refusal *workload.Refusal, namespace string) string {
	switch {
	case refusal.WebhookFailed():
		return "start that webhook's pods, or delete its configuration (kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations)"
	case strings.Contains(refusal.Message, "quota") && namespace != "":
		return "raise the quota (kubectl -n " + namespace + " describe resourcequota)"
	}
	return "change what refuses the request"
}

// webhooks names the dead ones. Whether one stops the work is for the dry runs to say, because only
// the API server applies all its selectors.
func (r *rehearsal) webhooks(ctx context.Context) (findings, error) {
	hooks, err := admission.Webhooks(ctx, r.client)
	if err != nil {
		return nil, err
	}
	return parallel.Try(requestsAtOnce, hooks, func(w admission.Webhook) (finding, error) {
		if w.Why != "" {
			return finding{warning: w.String() + ". Run: " + w.Fix()}, nil
		}
		return r.dyingWebhook(ctx, w)
	})
}

// dyingWebhook warns of a webhook that a drain stops for good. That is not certain: the new pod is
// often admitted just before the old one ends.
func (r *rehearsal) dyingWebhook(ctx context.Context, w admission.Webhook) (finding, error) {
	if !slices.Contains(r.Drains, w.OnlyNode()) {
		return finding{}, nil
	}
	if guards, err := w.GuardsItself(ctx, r.client); !guards {
		return finding{}, err
	}
	return finding{warning: fmt.Sprintf("the webhook %s (%s %s) runs only on %s, and must admit its own pods. After that drain, it may reject all new pods for good. "+
		"Give it a pod on another node, or exempt its namespace", w.Name, w.Kind, w.Configuration, w.OnlyNode())}, nil
}

func (r *rehearsal) aggregatedAPIs(ctx context.Context) (found findings, err error) {
	down, err := admission.UnavailableAPIs(ctx, r.client)
	for _, api := range down {
		found = append(found, finding{warning: api.String() + ". Run: " + api.Fix()})
	}
	return found, err
}
