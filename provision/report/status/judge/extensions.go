package judge

import "github.com/ha-install/ha-install/provision/report/status/facts"

// addons are only warnings: a sick tenant must not keep anybody from repairing or upgrading the cluster.
func (c *evaluation) addons() {
	for _, a := range c.st.Addons {
		if a.Trouble != "" {
			c.warn("addon %s: %s", a.Name, a.Trouble)
		}
	}
}

// extensions are problems although they are not ours: a dead webhook rejects requests, and without
// an aggregated API no namespace can be deleted.
func (c *evaluation) extensions() {
	c.paths()
	e := c.st.Extensions
	for _, w := range e.Webhooks {
		c.problem("%s", w)
	}
	for _, w := range e.Skipped {
		c.warn("requests pass without the webhook %s (%s %s): its Service %s %s", w.Name, w.Kind, w.Configuration, w.Service, w.Why)
	}
	for _, a := range e.APIs {
		c.problem("%s", a)
	}
	if e.Err != nil {
		c.problem("could not check webhooks and aggregated APIs: %s", facts.StatusText(e.Err))
	}
}
