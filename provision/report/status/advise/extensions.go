package advise

import (
	"slices"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// extensionCauses has one cause for each command. A configuration often holds many webhooks.
func (c *diagnosis) extensionCauses() (all []facts.Cause) {
	add := func(kind string, dead extension) {
		command, removes := dead.Advice()
		cause := facts.Cause{Kind: kind, Text: dead.String(), Fixes: removes}.ShownBy(command, "Start the pods behind that Service.")
		if removes {
			cause = cause.Noting("The command removes what an uninstalled program left behind. If you still need the program, install it again instead.")
		}
		if !slices.ContainsFunc(all, func(known facts.Cause) bool { return known.Command == command }) {
			all = append(all, cause)
		}
	}
	for _, w := range c.st.Extensions.Webhooks {
		add("webhook-dead", w)
	}
	for _, a := range c.st.Extensions.APIs {
		add("api-unavailable", a)
	}
	return all
}

type extension interface {
	String() string
	Advice() (_ advice.Command, removes bool)
}

func (c *diagnosis) policyCauses() []facts.Cause {
	if c.st.Unenforced == nil {
		return nil
	}
	return []facts.Cause{*c.st.Unenforced}
}
