package judge

import (
	"slices"

	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// harmful are the states that a cluster does not pass in: verbs refuse, hosts do no work, or pods are without their policies.
var harmful = []gatekeeper.State{
	gatekeeper.Restore, gatekeeper.MoveToCilium, gatekeeper.OtherEndpoint,
	gatekeeper.OtherAddresses, gatekeeper.AddressChange, gatekeeper.Shutdown, gatekeeper.MasterOut, gatekeeper.HostOut,
}

// unfinished reports what the gatekeeper has found. A superseded inventory comes first, since it may
// explain the rest.
func (c *evaluation) unfinished() {
	if old := c.st.Found.Superseded; old != nil {
		c.risking(misleads, func() { c.warn("%s", old) })
	}
	for _, f := range c.st.Found.Findings {
		if slices.Contains(harmful, f.State) {
			c.problem("%s", f.Text)
		} else {
			c.warn("%s", f.Text)
		}
	}
}
