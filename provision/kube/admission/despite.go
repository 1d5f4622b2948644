package admission

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/paging"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// triesPerWebhook covers the moment until every API server has seen a bypass.
	triesPerWebhook = 20
	bypassPoll      = 250 * time.Millisecond
	// taintsTimeout is how long a bypass stays for the node controller, which may have yet to be elected.
	taintsTimeout = 30 * time.Second
	// endTimeout bounds the end of a bypass, which an interrupt must not prevent.
	endTimeout = 10 * time.Second
	// longestCall is the longest timeout that a webhook may have. A request that outlasts it is told which webhook hangs.
	longestCall = 30 * time.Second
)

// DespiteDeadWebhooks runs write. If the API server rejects it because it cannot call a webhook, that
// webhook is bypassed, and write runs again; so write must be safe to repeat. A webhook that answers
// and denies is obeyed. Afterwards the webhooks are as they were, also if a killed run has left a bypass.
// A step that may find its writes done must therefore also ask BypassLeft.
func DespiteDeadWebhooks(ctx context.Context, client *kube.Client, write func(context.Context) error) error {
	err := writeBypassing(ctx, client, write)
	return errors.Join(err, EndBypass(ctx, client))
}

// BypassLeft reports whether a killed run has left a bypass of DespiteDeadWebhooks.
func BypassLeft(ctx context.Context, client *kube.Client) (bool, error) {
	return anyHook(ctx, client, func(h hook) bool { return h.has(forRepair) })
}

// EndBypass ends a bypass of DespiteDeadWebhooks, if there is one. It first gives the node controller
// time to remove its taints, because the webhook would reject that too.
func EndBypass(ctx context.Context, client *kube.Client) error {
	if left, err := BypassLeft(ctx, client); err == nil && !left {
		return nil
	}
	waiting, stop := context.WithTimeout(ctx, taintsTimeout)
	defer stop()
	if err := phase.Wait(waiting, taintsFollow(client)); err != nil && ctx.Err() == nil {
		phase.Tell(ctx, "ended the bypass of the webhooks while "+err.Error())
	}
	ending, cancel := timing.WithTimeout(context.WithoutCancel(ctx), endTimeout, timing.StepTrips)
	defer cancel()
	return removeConditions(ending, client, forRepair)
}

func writeBypassing(ctx context.Context, client *kube.Client, write func(context.Context) error) error {
	tries := map[string]int{}
	writing := ctx
	for {
		err := write(writing)
		if err == nil || ctx.Err() != nil {
			return err
		}
		dead, mayHang := deadBehind(ctx, client, err)
		if len(dead) == 0 && mayHang && writing == ctx {
			writing = paging.Extend(ctx, longestCall)
			continue
		}
		if len(dead) == 0 {
			return err
		}
		for _, name := range dead {
			tries[name]++
			switch tries[name] {
			case 1:
				phase.Tell(ctx, bypassNotice(name))
			case triesPerWebhook:
				return err
			}
		}
		if failed := Bypass(ctx, client, dead); failed != nil {
			return errors.Join(err, failed)
		}
	}
}

func bypassNotice(webhook string) string {
	return "the webhook " + webhook + " does not answer, and would block the repair; it is bypassed for this step"
}

// Bypass bypasses the named webhooks until EndBypass. It gives the API servers a moment to see that.
func Bypass(ctx context.Context, client *kube.Client, webhooks []string) error {
	own := []string{metav1.NamespaceSystem, kube.NodeLeases}
	if err := addCondition(ctx, client, forRepair, own, func(h hook) bool { return slices.Contains(webhooks, h.name) }); err != nil {
		return fmt.Errorf("bypassing the webhook: %w", err)
	}
	phase.Pause(ctx, bypassPoll)
	return ctx.Err()
}

// failedCall matches the API server's ErrCallingWebhook. A tool such as kubectl may escape its quotes.
var failedCall = regexp.MustCompile(`failed calling webhook \\?"([^"\\]+)`)

// Unanswered reports whether the API server has rejected a request because it could not call a webhook.
func Unanswered(err error) bool { return len(unanswered(err)) > 0 }

func unanswered(err error) (webhooks []string) {
	if err == nil {
		return nil
	}
	for _, match := range failedCall.FindAllStringSubmatch(err.Error(), -1) {
		webhooks = append(webhooks, match[1])
	}
	return webhooks
}

// deadBehind names the webhooks that may have caused a write's error. One that hangs is not named in
// the error, because the request times out first. Nor need its Service show it: after a boot, that lists
// the former pods until the controller manager is elected. mayHang says that the cause can be such a webhook.
func deadBehind(ctx context.Context, client *kube.Client, err error) (names []string, mayHang bool) {
	names = unanswered(err)
	if apierrors.IsTimeout(err) || errors.Is(err, context.DeadlineExceeded) {
		hooks, _ := Webhooks(ctx, client) // if they cannot be listed, the write's own error stands
		names, mayHang = append(names, withoutService(hooks)...), len(hooks) > 0
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), mayHang
}

// withoutService names the webhooks whose Service cannot answer.
func withoutService(hooks []Webhook) (names []string) {
	for _, w := range hooks {
		if w.Why != "" {
			names = append(names, w.Name)
		}
	}
	return names
}

// taintsFollow passes once no Node has a taint of the node controller whose reason is gone.
func taintsFollow(client *kube.Client) phase.Check {
	return phase.Check{Name: "the node controller to remove its taints", Every: bypassPoll, Run: func(ctx context.Context) error {
		nodes, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for _, n := range nodes.Items {
			if i := slices.IndexFunc(n.Spec.Taints, func(t corev1.Taint) bool { return outdated(n, t) }); i >= 0 {
				return fmt.Errorf("%s has %s", n.Name, n.Spec.Taints[i].Key)
			}
		}
		return nil
	}}
}

func outdated(n corev1.Node, t corev1.Taint) bool {
	switch t.Key {
	case corev1.TaintNodeUnschedulable:
		return !n.Spec.Unschedulable
	case corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable:
		return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
		})
	}
	return false
}
