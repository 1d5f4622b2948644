package advise

import (
	"net"
	"slices"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// inventoryCauses precede all others: their commands would take the cluster back to this inventory.
func (c *diagnosis) inventoryCauses() []facts.Cause {
	const use = "Save it as a file, and use that in place of this one."
	if old := c.st.Found.Superseded; old != nil {
		return []facts.Cause{facts.Cause{Kind: "inventory-superseded", Text: old.What()}.ShownBy(facts.Inventory, use+" The commands below would take the cluster back.")}
	}
	if c.addressCause() != nil { // the endpoint may move with the hosts
		return nil
	}
	for _, f := range c.st.Found.Findings {
		if f.State == gatekeeper.OtherEndpoint || f.State == gatekeeper.FormerEndpoint {
			note := advice.Say("That prints the last applied inventory. To go on with this one: ").Then(f.Ways).Say(".")
			return []facts.Cause{facts.Cause{Kind: "inventory-differs", Text: f.What}.Running(facts.Inventory).Advising(note)}
		}
	}
	return nil
}

// interruptedCause returns the first operation that was interrupted, or nothing.
func (c *diagnosis) interruptedCause() []facts.Cause {
	for _, f := range c.st.Found.Findings {
		if !f.State.Interrupted() || f.Command.IsZero() {
			continue
		}
		cause := facts.Cause{Kind: "operation-unfinished", Text: f.What}.FixedBy(f.Command)
		if n := c.st.Found.Note; f.State == gatekeeper.Restore && f.Command == advice.Resume(n.Verb, n.From) { // no reset has overtaken it
			if cause.Text = "a " + n.Verb + " was interrupted"; n.NewHosts && n.Verb != "recover" {
				cause = cause.Noting("Add the --identity or --passphrase-file of the interrupted run.")
			}
		}
		return []facts.Cause{cause}
	}
	return nil
}

// withoutMember are the kinds of causes that keep a master's member down until it has joined anew.
var withoutMember = []string{"data-missing", "not-installed", string(diagnose.Removed), string(diagnose.LogOutOfRange), string(diagnose.DamagedData)}

// lacksMaster reports whether one of the causes is a master that must be brought back or replaced. A
// restore or a reset goes on with one that was reinstalled.
func (c *diagnosis) lacksMaster(causes []facts.Cause) bool {
	rebuilds := c.st.Found.Has(gatekeeper.Restore) || c.st.Found.Has(gatekeeper.Reset)
	return slices.ContainsFunc(causes, func(cause facts.Cause) bool {
		return cause.Kind == "host-unreachable" || !rebuilds && slices.Contains(withoutMember, cause.Kind)
	})
}

// beforeInterrupted puts the masters' causes before an interrupted operation that needs all masters. A keepalived that
// is only stopped comes last: that operation may be about to start it, and keeps apply from doing so.
func (c *diagnosis) beforeInterrupted(masters []facts.Cause) []facts.Cause {
	var first, last []facts.Cause
	interrupted := c.interruptedCause()
	for _, cause := range masters {
		if len(interrupted) > 0 && cause.Kind == "stopped" && cause.Component == string(diagnose.Keepalived) {
			last = append(last, cause)
		} else {
			first = append(first, cause)
		}
	}
	return slices.Concat(first, interrupted, last)
}

func (c *diagnosis) cordonCauses() []facts.Cause {
	if len(c.st.Running) > 0 || len(c.st.Cordons.Stale) == 0 {
		return nil
	}
	return []facts.Cause{facts.Cause{Kind: "stale-cordon", Text: c.st.Cordons.String()}.FixedBy(facts.Apply)}
}

// formerEndpointCauses names the nodes that have missed a finished change of the endpoint, as after a return to an older disk.
func (c *diagnosis) formerEndpointCauses() (all []facts.Cause) {
	found := c.st.Found
	changes := func(f gatekeeper.Finding) bool {
		return f.State <= gatekeeper.Reset || f.State == gatekeeper.EndpointChange
	}
	if c.st.Adopted || found.Superseded != nil || slices.ContainsFunc(found.Findings, changes) {
		return nil
	}
	for _, h := range c.st.Hosts {
		server, _, _ := net.SplitHostPort(h.Server) // "" if it is unknown
		if server != "" && server != h.Address && h.Server != c.st.Endpoint.Address && !c.st.OutOfService(h.Name) {
			cause := facts.Cause{Kind: "endpoint", Host: h.Name, Text: h.Name + ": its kubeconfig has " + h.Server + ", which is not the cluster's endpoint"}
			all = append(all, cause.FixedBy(advice.MigrateEndpoint(false)))
		}
	}
	return all
}
