package status

import (
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/internal/advice"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
)

// Unfinished is an operation that was interrupted, or waits for its second command.
type Unfinished struct {
	Kind string `json:"kind"` // a fixed word, such as "ca-rotation"
	Text string `json:"text"`
	// Command leads on. INVENTORY stands for the inventory's path; see WithInventory.
	Command string `json:"command"`

	command advice.Command
}

// find asks the gatekeeper what the verbs would find.
func (st *Status) find(c *inventory.Cluster, r gatekeeper.Reading) gatekeeper.Found {
	r.Hosts = map[string]gatekeeper.Host{}
	for _, h := range st.Hosts {
		if h.SSH == OK {
			r.Hosts[h.Name] = h.files
		}
	}
	return gatekeeper.Find(c, r)
}

// harmful are the states that a cluster does not pass in: verbs refuse, hosts do no work, or pods are without their policies.
var harmful = []gatekeeper.State{
	gatekeeper.Restore, gatekeeper.MoveToCilium, gatekeeper.OtherEndpoint,
	gatekeeper.OtherAddresses, gatekeeper.AddressChange, gatekeeper.Shutdown, gatekeeper.MasterOut, gatekeeper.HostOut,
}

// unfinished reports what the gatekeeper has found. A superseded inventory comes first, since it may
// explain the rest.
func (c *evaluation) unfinished() {
	c.st.Unfinished, c.st.Superseded = nil, c.st.found.Superseded
	if old := c.st.Superseded; old != nil {
		c.warnings = slices.Insert(c.warnings, 0, old.String())
	}
	for _, f := range c.st.found.Findings {
		if slices.Contains(harmful, f.State) {
			c.problem("%s", f.Text)
		} else {
			c.warn("%s", f.Text)
		}
		if f.State.Unfinished() {
			c.st.Unfinished = append(c.st.Unfinished, Unfinished{f.State.String(), f.Text, f.Command.String(), f.Command})
		}
	}
}

// inventoryCauses precede all others: their commands would take the cluster back to this inventory.
func (c *evaluation) inventoryCauses() []Cause {
	const use = "Save it as a file, and use that in place of this one."
	if old := c.st.Superseded; old != nil {
		return []Cause{Cause{Kind: "inventory-superseded", Text: old.What()}.shownBy(inventoryCommand, use+" The commands below would take the cluster back.")}
	}
	if c.addressCause() != nil { // the endpoint may move with the hosts
		return nil
	}
	for _, f := range c.st.found.Findings {
		if f.State == gatekeeper.OtherEndpoint || f.State == gatekeeper.FormerEndpoint {
			note := advice.Say("That prints the last applied inventory. To go on with this one: ").Then(f.Ways).Say(".")
			return []Cause{Cause{Kind: "inventory-differs", Text: f.What}.running(inventoryCommand).advising(note)}
		}
	}
	return nil
}

// interruptedCause returns the first operation that was interrupted, or nothing.
func (c *evaluation) interruptedCause() []Cause {
	for _, f := range c.st.found.Findings {
		if !f.State.Interrupted() || f.Command.IsZero() {
			continue
		}
		cause := Cause{Kind: "operation-unfinished", Text: f.What}.fixedBy(f.Command)
		if n := c.st.found.Note; f.State == gatekeeper.Restore && f.Command == advice.Resume(n.Verb, n.From) { // no reset has overtaken it
			if cause.Text = "a " + n.Verb + " was interrupted"; n.NewHosts && n.Verb != "recover" {
				cause = cause.noting("Add the --identity or --passphrase-file of the interrupted run.")
			}
		}
		return []Cause{cause}
	}
	return nil
}

// lacksMaster reports whether one of the causes is a master that must be brought back or replaced. A
// restore or a reset goes on with one that was reinstalled.
func (c *evaluation) lacksMaster(causes []Cause) bool {
	rebuilds := c.st.found.Has(gatekeeper.Restore) || c.st.found.Has(gatekeeper.Reset)
	return slices.ContainsFunc(causes, func(cause Cause) bool {
		return cause.Kind == "host-unreachable" || !rebuilds && (cause.Kind == "data-missing" || cause.Kind == "not-installed")
	})
}
