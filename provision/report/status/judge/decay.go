package judge

import (
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// decay reports what keeps a node's pods from starting or from working, although its daemons run.
func (c *evaluation) decay() {
	for _, h := range c.st.Hosts {
		for _, g := range h.Decay.Gaps {
			if g.Harmless {
				c.warn("%s: %s; run %s", h.Name, g.Text, facts.Apply)
			} else {
				c.problem("%s: %s", h.Name, g.Text)
			}
		}
		if f := h.Decay.Failure; f != nil {
			c.problem("%s: it cannot start %s: %s", h.Name, f.Pod, f.Words)
		}
	}
	if err := c.st.DecayErr; err != nil {
		c.problem("could not check whether the nodes can start pods: %s", facts.StatusText(err))
	}
}
