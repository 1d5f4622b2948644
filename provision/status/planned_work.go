package status

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/advice"
	"github.com/ha-install/ha-install/provision/internal/diagnose"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
)

func (c *evaluation) outOfService(name string) bool {
	_, out := c.st.found.AbsenceOf(name)
	return out
}

// withPlannedWork adds what an operator did to the machines: new addresses, a shutdown or maintenance.
func (c *evaluation) withPlannedWork(faults []Cause) []Cause {
	if len(c.st.Running) > 0 {
		return faults
	}
	if moved := c.addressCause(); moved != nil { // nearly every other symptom follows from it
		return append(moved, slices.DeleteFunc(faults, func(f Cause) bool { return f.Kind != "host-unreachable" || c.keyMoved(f.Host) })...)
	}
	var first, last []Cause
	for _, h := range c.st.Hosts {
		a, out := c.st.found.AbsenceOf(h.Name)
		if !out {
			continue
		}
		const afterwards = "Run that when the work is done."
		cause := Cause{Kind: "out-of-service", Host: h.Name, Text: a.String(), Fixes: h.SSH == OK}.shownBy(a.Command(), afterwards)
		if h.SSH != OK {
			cause = cause.advising(cause.note.Say(" ").Then(hostDiagnosis{c, h}.unreachable().note))
		}
		if c.precedesRepairs(h, a) {
			first = append(first, cause)
		} else {
			last = append(last, cause)
		}
	}
	return slices.Concat(c.silenceCause(), first, faults, last)
}

// precedesRepairs reports whether other commands wait for a host that is out of service.
func (c *evaluation) precedesRepairs(h HostStatus, a gatekeeper.Absence) bool {
	rebuilds := c.st.found.Has(gatekeeper.Restore) || c.st.found.Has(gatekeeper.Reset)
	if h.Role == inventory.RoleLoadBalancer { // a join needs the endpoint, and a reboot needs a second balancer
		served := slices.ContainsFunc(c.st.Hosts, func(o HostStatus) bool { return o.HoldsVIP && !c.outOfService(o.Name) })
		return !c.st.found.Has(gatekeeper.Reset) && (h.SSH == OK && !served || c.st.found.Has(gatekeeper.Reboot))
	}
	return h.Role == inventory.RoleControlPlane && (h.SSH != OK || !rebuilds && (!a.Runs || c.st.Quorum.State.HasQuorum()))
}

func (c *evaluation) keyMoved(name string) bool {
	return slices.ContainsFunc(c.st.Hosts, func(h HostStatus) bool { return h.Name == name && strings.Contains(h.SSH, host.KnownElsewhere) })
}

// addressCause recognizes an inventory that has the hosts' new addresses.
func (c *evaluation) addressCause() []Cause {
	cause := Cause{Kind: string(diagnose.AddressGone)}
	if moved := slices.DeleteFunc(c.away(inventory.RoleControlPlane, inventory.RoleLoadBalancer, inventory.RoleWorker), func(name string) bool { return !c.keyMoved(name) }); len(moved) > 0 {
		cause.Text = strings.Join(moved, ", ") + ": the host key " + host.KnownElsewhere
		return []Cause{cause.shownBy(advice.New("ha-install migrate addresses --plan --from OLD_INVENTORY INVENTORY"), "If the hosts have moved, that verifies their keys against the old addresses. Otherwise correct the inventory.")}
	}
	for _, f := range c.st.found.Findings {
		if f.State == gatekeeper.OtherAddresses || f.State == gatekeeper.AddressChange {
			cause.Text = f.What
			if f.State == gatekeeper.AddressChange { // a reset may have overtaken it
				return []Cause{cause.fixedBy(f.Command)}
			}
			return []Cause{cause.fixedBy(addressesCommand)}
		}
	}
	return nil
}

// halfShutDown reports whether a master's kubelet is stopped. No repair works until it runs again.
func (c *evaluation) halfShutDown() bool {
	return !c.st.found.Has(gatekeeper.Restore) && !c.st.found.Has(gatekeeper.Reset) && slices.ContainsFunc(c.st.Hosts, func(h HostStatus) bool {
		return h.SSH == OK && h.files.Marker.Established && !h.files.NoNode && h.Kubelet != OK && !c.outOfService(h.Name)
	})
}

// silenceCause explains hosts that do not answer by a shutdown. Without any answer, nothing tells that from a move.
func (c *evaluation) silenceCause() []Cause {
	switch away := c.away(inventory.RoleControlPlane, inventory.RoleLoadBalancer, inventory.RoleWorker); {
	case c.st.found.Has(gatekeeper.Shutdown) && c.halfShutDown():
		command := startCommand
		if len(away) > 0 {
			command = advice.New("ha-install start INVENTORY --leave-out %s", strings.Join(away, ","))
		}
		return []Cause{Cause{Kind: "shut-down", Text: "a shutdown was interrupted after it had stopped masters"}.fixedBy(command).
			advising(advice.Say("First power on the hosts that are off. To finish the shutdown instead: ").Run(advice.New("ha-install shutdown INVENTORY")))}
	case len(away) > 0 && c.st.found.Has(gatekeeper.Shutdown):
		return []Cause{Cause{Kind: "shut-down", Text: "the cluster was shut down, and not all hosts are on again"}.shownBy(startCommand, "Power them on. The command waits for them.")}
	case len(away) == len(c.st.Hosts):
		note := advice.Say("Check this machine's network. After a shutdown, power the hosts on and run: ").Run(startCommand).
			Say(". If they have new addresses, write those into a copy of the inventory and run: ").
			Run(advice.New("ha-install migrate addresses --from INVENTORY COPY"))
		return []Cause{Cause{Kind: "all-silent", Text: "no host answers"}.running(preflightCommand).advising(note)}
	}
	return nil
}
