package advise

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
)

// withPlannedWork adds what an operator did to the machines: new addresses, a shutdown or maintenance.
func (c *diagnosis) withPlannedWork(faults []facts.Cause) []facts.Cause {
	if len(c.st.Running) > 0 {
		return faults
	}
	if moved := c.addressCause(); moved != nil { // nearly every other symptom follows from it
		return append(moved, slices.DeleteFunc(faults, func(f facts.Cause) bool {
			return f.Kind != "etcd-quota" && (f.Kind != "host-unreachable" || c.keyMoved(f.Host))
		})...)
	}
	var first, last []facts.Cause
	for _, h := range c.st.Hosts {
		a, out := c.st.Found.AbsenceOf(h.Name)
		if !out {
			continue
		}
		const afterwards = "Run that when the work is done."
		cause := facts.Cause{Kind: "out-of-service", Host: h.Name, Text: a.String(), Fixes: h.SSH == facts.OK}.ShownBy(a.Command(), afterwards)
		if h.SSH != facts.OK {
			cause = cause.Advising(cause.Note.Say(" ").Then(hostDiagnosis{c, h}.unreachable().Note))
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
func (c *diagnosis) precedesRepairs(h facts.Host, a state.Absence) bool {
	rebuilds := c.st.Found.Has(gatekeeper.Restore) || c.st.Found.Has(gatekeeper.Reset)
	if h.Role == inventory.RoleLoadBalancer { // a join needs the endpoint, and a reboot needs a second balancer
		served := slices.ContainsFunc(c.st.Hosts, func(o facts.Host) bool { return o.HoldsVIP && !c.st.OutOfService(o.Name) })
		return !c.st.Found.Has(gatekeeper.Reset) && (h.SSH == facts.OK && !served || c.st.Found.Has(gatekeeper.Reboot))
	}
	return h.Role == inventory.RoleControlPlane && (h.SSH != facts.OK || !rebuilds && (!a.Runs || c.st.Quorum.State.HasQuorum()))
}

func (c *diagnosis) keyMoved(name string) bool {
	return slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool { return h.Name == name && strings.Contains(h.SSH, host.KnownElsewhere) })
}

// addressCause recognizes an inventory that has the hosts' new addresses.
func (c *diagnosis) addressCause() []facts.Cause {
	cause := facts.Cause{Kind: string(diagnose.AddressGone)}
	if moved := slices.DeleteFunc(c.away(inventory.RoleControlPlane, inventory.RoleLoadBalancer, inventory.RoleWorker), func(name string) bool { return !c.keyMoved(name) }); len(moved) > 0 {
		cause.Text = strings.Join(moved, ", ") + ": the host key " + host.KnownElsewhere
		return []facts.Cause{cause.ShownBy(advice.New("ha-install migrate addresses --plan --from OLD_INVENTORY INVENTORY"), "If the hosts have moved, that verifies their keys against the old addresses. Otherwise correct the inventory.")}
	}
	for _, f := range c.st.Found.Findings {
		if f.State == gatekeeper.OtherAddresses && c.memberHasMoved() || f.State == gatekeeper.AddressChange {
			cause.Text = f.What
			if f.State == gatekeeper.AddressChange { // a reset may have overtaken it
				return []facts.Cause{cause.FixedBy(f.Command)}
			}
			return []facts.Cause{cause.FixedBy(facts.Addresses)}
		}
	}
	return nil
}

// memberHasMoved is false if only masters that etcd has given up have other addresses. Those must join anew.
func (c *diagnosis) memberHasMoved() bool {
	return slices.ContainsFunc(c.st.Found.Moved, func(name string) bool { return !c.givenUp(name) })
}

// givenUp reports whether a cluster with quorum has no member for a master.
func (c *diagnosis) givenUp(master string) bool {
	m, _ := c.st.Member(master)
	return c.st.Quorum.State.HasQuorum() && m.Role == quorum.NoRole
}

// halfShutDown reports whether a master's kubelet is stopped, and could start. No repair works until it runs again.
func (c *diagnosis) halfShutDown() bool {
	return !c.st.Found.Has(gatekeeper.Restore) && !c.st.Found.Has(gatekeeper.Reset) && slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool {
		stopped := h.SSH == facts.OK && h.Files.Marker.Established && !h.Files.NoNode && h.Kubelet != facts.OK
		crashes := slices.ContainsFunc(h.Logs.Findings, func(f diagnose.Finding) bool { return f.Component == diagnose.Kubelet && f.Crashing })
		return stopped && !crashes && !c.st.OutOfService(h.Name)
	})
}

// silenceCause explains hosts that do not answer by a shutdown. Without any answer, nothing tells that from a move.
func (c *diagnosis) silenceCause() []facts.Cause {
	switch away := c.away(inventory.RoleControlPlane, inventory.RoleLoadBalancer, inventory.RoleWorker); {
	case c.st.Found.Has(gatekeeper.Shutdown) && c.halfShutDown():
		command := facts.Start
		if len(away) > 0 {
			command = advice.New("ha-install start INVENTORY --leave-out %s", strings.Join(away, ","))
		}
		return []facts.Cause{facts.Cause{Kind: "shut-down", Text: "a shutdown was interrupted after it had stopped masters"}.FixedBy(command).
			Advising(advice.Say("First power on the hosts that are off. To finish the shutdown instead: ").Run(advice.New("ha-install shutdown INVENTORY")))}
	case len(away) > 0 && c.st.Found.Has(gatekeeper.Shutdown):
		return []facts.Cause{facts.Cause{Kind: "shut-down", Text: "the cluster was shut down, and not all hosts are on again"}.ShownBy(facts.Start, "Power them on. The command waits for them.")}
	case len(away) == len(c.st.Hosts):
		note := advice.Say("Check this machine's network. After a shutdown, power the hosts on and run: ").Run(facts.Start).
			Say(". If they have new addresses, write those into a copy of the inventory and run: ").
			Run(advice.New("ha-install migrate addresses --from INVENTORY COPY"))
		return []facts.Cause{facts.Cause{Kind: "all-silent", Text: "no host answers"}.Running(facts.Preflight).Advising(note)}
	}
	return nil
}
