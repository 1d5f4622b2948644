package judge

import (
	"slices"

	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// node reports what is wrong with a Node that may well be ready.
func (c *evaluation) node(h facts.Host) {
	if marks := h.NodeFacts.MissingMarks(); marks != "" {
		c.problem("%s: node: it lacks %s", h.Name, marks)
	}
	for _, cond := range h.Conditions {
		c.problem("%s: node: %s", h.Name, cond)
	}
	if was := h.NodeFacts.OtherAddress; was != "" {
		c.problem("%s: node: it has the address %s, and the inventory says %s", h.Name, was, h.Address)
	}
	if h.NodeFacts.MissedRestore {
		c.warn("%s: its kubelet has missed a restore, and may act on the data from before; to restart it, run ha-install apply INVENTORY", h.Name)
	}
	if h.NodeFacts.Cordoned && len(c.st.Running) == 0 && !c.st.Found.Has(gatekeeper.Shutdown) && !slices.Contains(c.st.Cordons.Stale, h.Name) {
		c.warn("%s: node: it is cordoned, and gets no new pods; if that is not meant, run kubectl uncordon %s", h.Name, h.Name)
	}
}

func (c *evaluation) damagedCertificates(h facts.Host) {
	for _, d := range c.st.DamageOn(h) {
		if d.Needed {
			c.problem("%s: %s, so the host would not work after a restart", h.Name, d.Text)
		} else {
			c.warn("%s: %s", h.Name, d.WithRemedy())
		}
	}
}

// cordons says nothing while a run has the lock: its cordons may precede its record.
func (c *evaluation) cordons() {
	switch ours := c.st.Cordons; {
	case len(c.st.Running) > 0:
	case len(ours.Stale) > 0:
		c.problem("%s", ours)
	case ours.StopAll && !slices.ContainsFunc(harmful, c.st.Found.Has): // those are problems already
		c.problem("no Node takes ordinary pods, because an unfinished operation has cordoned them")
	}
}
