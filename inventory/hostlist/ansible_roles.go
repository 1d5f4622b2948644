package hostlist

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

const hintRole = "the variable ha_install_role sets a host's role, and the value none leaves it out"

// member is a host with all that it inherits.
type member struct {
	*ansibleHost
	all    []*group // from the lowest precedence to the highest
	merged *value
}

func (m member) in(is func(*group) bool) bool { return slices.ContainsFunc(m.all, is) }

// groupNamed returns the first of a host's groups that is of a kind, or nil.
func (m member) groupNamed(is func(*group) bool) *group {
	if i := slices.IndexFunc(m.all, is); i >= 0 {
		return m.all[i]
	}
	return nil
}

func isMasters(g *group) bool   { return roleOf(words(g.name)) == inventory.RoleControlPlane }
func isNodes(g *group) bool     { return roleOf(words(g.name)) == inventory.RoleWorker }
func isBalancers(g *group) bool { return roleOf(words(g.name)) == inventory.RoleLoadBalancer }
func isAmbiguous(g *group) bool { return mayBeMasters(words(g.name)) && !isMasters(g) }

// isWorkers is isNodes without the groups called nodes, which often have every machine.
func isWorkers(g *group) bool { return isNodes(g) && stem(words(g.name)) != "" }

// isKubeNode reports whether g is Kubespray's group of the hosts that run pods.
func isKubeNode(g *group) bool { return usertext.Fold(g.name) == "kubenode" }

// isControl reports whether g may have the machine that runs Ansible.
func isControl(g *group) bool {
	return slices.Contains([]string{"control", "controller"}, stem(words(g.name)))
}

// cast is what the whole file says about the meaning of its groups' names.
type cast struct {
	masters     bool            // a host is a master beyond doubt
	onlyControl bool            // and no group but controllers has one
	agents      bool            // as k3s calls its workers
	remote      map[*group]bool // the groups with a host that is not Ansible's own machine
	mixed       map[*group]bool // the groups with a worker or a balancer; such servers are all machines
}

func castOf(members []member) cast {
	c := cast{onlyControl: true, remote: map[*group]bool{}, mixed: map[*group]bool{}}
	for _, m := range members {
		for _, g := range m.all {
			c.remote[g] = c.remote[g] || m.connection() != "local"
			c.mixed[g] = c.mixed[g] || !isControl(g) && (m.in(isWorkers) || m.in(isKubeNode) || m.in(isBalancers))
			c.agents = c.agents || stem(words(g.name)) == "agent"
			c.onlyControl = c.onlyControl && (!isMasters(g) || isControl(g))
		}
	}
	c.masters = slices.ContainsFunc(members, func(m member) bool {
		if own := m.merged.peek("ha_install_role"); own != nil {
			return statedRole(own) == inventory.RoleControlPlane
		}
		return m.in(isMasters) && !c.runsAnsible(m)
	})
	return c
}

// connection returns the name of the host's connection plugin, without its collection.
func (m member) connection() string {
	name := m.merged.peek("ansible_connection").plain()
	return name[strings.LastIndex(name, ".")+1:]
}

// runsAnsible reports whether a host is listed only because Ansible runs on it. Some people run it on a
// master, so a local connection alone proves nothing.
func (c cast) runsAnsible(m member) bool {
	address := m.name
	for _, key := range []string{"ansible_host", "ansible_ssh_host"} {
		if v := m.merged.peek(key); v != nil {
			address = v.plain()
		}
	}
	ip, _ := netip.ParseAddr(address) // a name gives an address that is no loopback
	onlyLocal := func(g *group) bool { return isControl(g) && !c.remote[g] }
	return m.connection() == "local" && (address == "localhost" || ip.IsLoopback() ||
		m.in(onlyLocal) && !m.in(func(g *group) bool { return !onlyLocal(g) && (isMasters(g) || isWorkers(g) || isKubeNode(g)) }))
}

// role returns a host's role, or "" after a note that says why it is left out.
func (a *ansible) role(m member, c cast) inventory.Role {
	if own := m.merged.get("ha_install_role"); own != nil {
		role := statedRole(own)
		if role == "" && own.plain() != "none" {
			a.fail(own.place, "ha_install_role is not known", "want one of control-plane, load-balancer, worker, none")
		} else if role == "" {
			a.noteName(m.place, "left out, because ha_install_role is none", m.name, "")
		}
		return role
	}
	switch {
	case c.runsAnsible(m):
		a.noteName(m.place, "left out, because ansible_connection=local marks the machine that runs Ansible", m.name, hintRole)
		return ""
	case m.connection() == "winrm" || m.connection() == "psrp":
		a.noteName(m.place, "left out, because ansible_connection marks a Windows host", m.name, "")
		return ""
	}
	role := a.roleByGroups(m, c)
	if role == "" && m.ansibleHost != a.jump {
		hint := "ha-install runs etcd on the masters; to take a host, set its variable ha_install_role"
		if g := m.groupNamed(suggestsRole); g != nil {
			hint = "the name " + shown(g.name) + " is ambiguous; to take the group, set its variable ha_install_role"
		}
		a.noteName(m.place, "left out, because none of their groups names a role", m.name, hint)
	}
	return role
}

// suggestsRole reports whether a role is a part of a group's name. gpu_workers may be Nodes, and celery_workers not.
func suggestsRole(g *group) bool {
	return isAmbiguous(g) || len(rolesIn(g.name)) > 0
}

// rolesIn returns the roles that parts of a name stand for, as in first_master, control_plane_init and masters2.
func rolesIn(name string) (roles []inventory.Role) {
	all := words(name)
	for i := range all {
		all[i] = strings.TrimRight(all[i], "0123456789")
	}
	for i := range all {
		for _, part := range [][]string{all[i : i+1], all[i:min(i+2, len(all))]} {
			if role := roleOf(part); role != "" {
				roles = append(roles, role)
			}
		}
	}
	return roles
}

// noteOtherRole warns of a worker whose only claim to that role is a group of nodes, which often has every machine.
func (a *ansible) noteOtherRole(m member) {
	for _, g := range m.all {
		meaning := ""
		switch roles := rolesIn(g.name); {
		case slices.Contains(roles, inventory.RoleControlPlane):
			meaning = "masters"
		case slices.Contains(roles, inventory.RoleLoadBalancer):
			meaning = "balancers"
		case stem(words(g.name)) == "etcd":
			meaning = "hosts that only run etcd"
		default:
			continue
		}
		a.noteName(m.place, "taken as workers, although the group "+shown(g.name)+" may mean "+meaning, m.name, hintRole)
	}
}

// roleByGroups returns the strongest role that a host's groups name.
func (a *ansible) roleByGroups(m member, c cast) inventory.Role {
	guess := m.groupNamed(func(g *group) bool { return isAmbiguous(g) && !c.masters && !a.source.noGuess && !c.mixed[g] })
	switch {
	case m.in(isMasters):
		if g := m.groupNamed(isControl); g != nil && !c.onlyControl && !m.in(func(g *group) bool { return isMasters(g) && !isControl(g) }) {
			guess = g
		}
	case guess != nil:
	case m.in(isKubeNode) || m.in(isNodes) && !m.in(isBalancers):
		if m.in(isBalancers) {
			a.noteName(m.place, "taken as workers and not as balancers, because a host has one role", m.name, hintRole)
		} else if g := m.groupNamed(func(g *group) bool { return isAmbiguous(g) && (!c.mixed[g] || !c.masters) }); g != nil {
			a.noteName(m.place, "taken as workers, although the group "+shown(g.name)+" may mean masters", m.name, hintRole)
		} else if !m.in(isWorkers) && !m.in(isKubeNode) {
			a.noteOtherRole(m)
		}
		return inventory.RoleWorker
	case m.in(isBalancers):
		if m.in(isWorkers) {
			a.noteName(m.place, "taken as balancers and not as workers, because a host has one role", m.name, hintRole)
		}
		return inventory.RoleLoadBalancer
	default:
		return ""
	}
	if guess != nil && (isControl(guess) || !c.agents) {
		a.noteName(m.place, "taken as masters, although the name of the group "+shown(guess.name)+" is ambiguous", m.name, hintRole)
	}
	if m.in(isWorkers) && !m.in(isKubeNode) {
		a.noteName(m.place, "taken as masters and not as workers, because a host has one role", m.name, "to run pods on a master, give it taints: [] in the inventory")
	}
	return inventory.RoleControlPlane
}

// noteOtherClusters warns of a file with masters of several distributions, such as masters and k3s_server.
func (a *ansible) noteOtherClusters(taken []member) {
	ofDistribution := func(g *group) bool { return isMasters(g) && hasAny(words(g.name), distributions...) }
	if !slices.ContainsFunc(taken, func(m member) bool { return m.in(isMasters) && !m.in(ofDistribution) }) {
		return
	}
	for _, m := range taken {
		if g := m.groupNamed(ofDistribution); g != nil {
			a.noteName(m.place, "taken as masters, although the group "+shown(g.name)+" may be another cluster", m.name, hintRole)
		}
	}
}

// structural are the groups of Ansible and Kubespray that are no pool of hosts.
var structural = []string{"all", "ungrouped", "etcd", "k8scluster", "calicorr", "k8s", "kubernetes", "cluster", "bastion"}

// isPool reports whether a group of another tool says more about its hosts than their role.
func isPool(name string) bool {
	all := words(name)
	whole := stem(all) == "" && hasAny(all, distributions...) // such as k3s_cluster
	return roleOf(all) == "" && !mayBeMasters(all) && !whole && !slices.Contains(structural, usertext.Fold(name))
}
