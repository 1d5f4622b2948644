package advise

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

// unreachable gives every host that does not answer the same way out, since a command needs all hosts
// that it is not told about.
func (d hostDiagnosis) unreachable() facts.Cause {
	note := "Power it on, or restore its SSH access. If it has a new address, write that into the inventory and run migrate addresses."
	if !d.st.Quorum.State.HasQuorum() && d.h.Role == inventory.RoleControlPlane {
		note += " Nothing is lost if it was only off."
	}
	if lost := d.away(inventory.RoleControlPlane, inventory.RoleLoadBalancer, inventory.RoleWorker); len(lost) == 1 {
		note += " If it is lost for good"
	} else {
		note += " If all that do not answer are lost for good"
	}
	unlist, command := d.withoutLostHosts()
	way := advice.Say(note)
	if len(unlist) > 0 {
		way = way.Say(", ").Unlist(unlist)
		if !slices.ContainsFunc(d.st.Hosts, func(h facts.Host) bool { return h.Role == inventory.RoleLoadBalancer && h.SSH == facts.OK }) && len(d.away(inventory.RoleLoadBalancer)) > 0 {
			way = way.Say(", list another balancer")
		}
		way = way.Say(", and then")
	}
	return d.cause("host-unreachable", "it does not answer over SSH").Running(facts.Preflight).Advising(way.Say(": ").Run(command))
}

// away returns the hosts with these roles that do not answer.
func (c *diagnosis) away(roles ...inventory.Role) (names []string) {
	for _, h := range c.st.Hosts {
		if h.SSH != facts.OK && slices.Contains(roles, h.Role) {
			names = append(names, h.Name)
		}
	}
	return names
}

// withoutLostHosts returns the hosts to delete from the inventory, and the command to run then.
func (d hostDiagnosis) withoutLostHosts() (unlist []string, command advice.Command) {
	masters, workers, balancers := d.away(inventory.RoleControlPlane), d.away(inventory.RoleWorker), d.away(inventory.RoleLoadBalancer)
	if gone := d.takenOut(masters); len(gone) == len(masters) { // as with balancers, only the inventory still has them
		masters, balancers = nil, append(gone, balancers...)
	}
	emptied := slices.DeleteFunc(d.withoutData(), func(name string) bool { m, _ := d.st.Member(name); return m.ID == 0 })
	restores := d.st.Found.Has(gatekeeper.Restore)
	switch {
	case d.st.Found.Has(gatekeeper.Reset):
		return slices.Concat(masters, workers, balancers), advice.New("ha-install reset INVENTORY")
	case !slices.ContainsFunc(d.st.Hosts, func(h facts.Host) bool { return h.Role == inventory.RoleControlPlane && !h.IsBare() }):
		return slices.Concat(workers, balancers), facts.Status // there is no cluster to take them out of
	case !d.st.Quorum.State.HasQuorum() && !restores, restores && len(masters) > 0:
		return balancers, facts.PlanRecover
	case restores: // nothing can remove a Node until it has finished
		return slices.Concat(workers, balancers), facts.Status
	case len(masters) > 0 && (!d.hasRoomFor(len(masters)) || d.hasSickVoter()):
		return balancers, advice.New("ha-install remove --dead INVENTORY %s", slices.Concat(masters, workers)...)
	case len(masters)+len(emptied) > 0:
		return balancers, replaceAllLost(masters, emptied, workers)
	case len(workers) > 0:
		return balancers, advice.New("ha-install remove --dead INVENTORY %s", workers...)
	case len(d.interruptedCause()) > 0: // apply would refuse
		return balancers, facts.Status
	}
	return balancers, facts.Apply
}

// takenOut returns those of the masters that a cluster with enough others has neither as a member nor as a Node.
// Another replace would only add a master, or fail beside a sick one.
func (d hostDiagnosis) takenOut(masters []string) (gone []string) {
	const enough = 3
	spared := d.st.Quorum.Healthy >= enough || d.hasSickVoter()
	for _, h := range d.st.Hosts {
		m, _ := d.st.Member(h.Name)
		if slices.Contains(masters, h.Name) && m.ID == 0 && h.Node == facts.NodeMissing && spared && !d.st.Found.Has(gatekeeper.Restore) {
			gone = append(gone, h.Name)
		}
	}
	return gone
}

// hasSickVoter reports whether a quorum lacks a master that answers, and has its data. No other can join before apply
// has repaired it, and apply needs every host of its inventory.
func (d hostDiagnosis) hasSickVoter() bool {
	return d.st.Quorum.State.HasQuorum() && slices.ContainsFunc(d.st.Hosts, func(h facts.Host) bool {
		m, _ := d.st.Member(h.Name)
		down := m.Role == quorum.Voter && m.State == quorum.MemberDead
		return down && h.SSH == facts.OK && !d.st.OutOfService(h.Name) && !slices.Contains(d.withoutData(), h.Name)
	})
}

// hasRoomFor reports whether an inventory may list that many new masters beside the present ones.
func (d hostDiagnosis) hasRoomFor(masters int) bool {
	const most = 7
	for _, h := range d.st.Hosts {
		if m, _ := d.st.Member(h.Name); h.Role == inventory.RoleControlPlane && (h.SSH != facts.OK || !h.IsBare() || m.ID != 0) {
			masters++
		}
	}
	return masters <= most
}

// replaceAllLost also names the masters that have lost their data: replace takes them only at once.
func replaceAllLost(away, emptied, workers []string) advice.Command {
	var with []string
	for i := range away {
		with = append(with, fmt.Sprint("NEWHOST", i+1))
	}
	hosts := slices.Concat(away, emptied, workers)
	switch len(away) {
	case 0:
		return advice.Replace(hosts...)
	case 1:
		with[0] = "NEWHOST"
	}
	return advice.New("ha-install replace --with %s INVENTORY %s", slices.Insert(hosts, 0, strings.Join(append(with, emptied...), ","))...)
}
