package status

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/provision/internal/admission"
	"github.com/ha-install/ha-install/provision/kube"
)

// extensions are the webhooks and aggregated APIs that do not answer.
type extensions struct {
	webhooks []admission.Webhook
	apis     []admission.API
	err      error
}

func findDeadExtensions(ctx context.Context, client *kube.Client) (e extensions) {
	var webhooksErr, apisErr error
	var wg sync.WaitGroup
	wg.Go(func() { e.webhooks, webhooksErr = admission.DeadWebhooks(ctx, client) })
	wg.Go(func() { e.apis, apisErr = admission.UnavailableAPIs(ctx, client) })
	wg.Wait()
	e.err = errors.Join(webhooksErr, apisErr)
	return e
}

// extensions are problems although they are not ours: a dead webhook rejects requests, and without
// an aggregated API no namespace can be deleted.
func (c *evaluation) extensions() {
	e := c.st.extensions
	for _, w := range e.webhooks {
		c.problem("%s", w)
	}
	for _, a := range e.apis {
		c.problem("%s", a)
	}
	if e.err != nil {
		c.problem("could not check webhooks and aggregated APIs: %s", statusText(e.err))
	}
}

// extensionCauses has one cause for each command. A configuration often holds many webhooks.
func (c *evaluation) extensionCauses() (all []Cause) {
	seen := map[string]bool{}
	add := func(kind, text, command string) {
		if seen[command] {
			return
		}
		seen[command] = true
		cause := Cause{Kind: kind, Text: text, Command: command, Fixes: strings.HasPrefix(command, "kubectl delete "), Note: "Start the pods behind that Service."}
		if cause.Fixes {
			cause.Note = "The command removes what an uninstalled program left behind. If you still need the program, install it again instead."
		}
		all = append(all, cause)
	}
	for _, w := range c.st.extensions.webhooks {
		add("webhook-dead", w.String(), w.Fix())
	}
	for _, a := range c.st.extensions.apis {
		add("api-unavailable", a.String(), a.Fix())
	}
	return all
}
