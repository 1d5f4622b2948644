package status

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/provision/internal/admission"
	"github.com/ha-install/ha-install/provision/internal/advice"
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
	add := func(kind string, dead extension) {
		command, removes := dead.Advice()
		cause := Cause{Kind: kind, Text: dead.String(), Fixes: removes}.shownBy(command, "Start the pods behind that Service.")
		if removes {
			cause = cause.noting("The command removes what an uninstalled program left behind. If you still need the program, install it again instead.")
		}
		if !slices.ContainsFunc(all, func(known Cause) bool { return known.command == command }) {
			all = append(all, cause)
		}
	}
	for _, w := range c.st.extensions.webhooks {
		add("webhook-dead", w)
	}
	for _, a := range c.st.extensions.apis {
		add("api-unavailable", a)
	}
	return all
}

type extension interface {
	String() string
	Advice() (_ advice.Command, removes bool)
}
