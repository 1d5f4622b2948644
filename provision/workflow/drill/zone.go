package drill

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Zone returns the scenario that cuts a zone off. It is not among Names, because it also
// disrupts the pods of that zone's workers.
func Zone(name string) Scenario {
	return Scenario{
		Name: "zone-" + name, zone: name, kind: kindPartition,
		Fails:     "all hosts of the zone " + name + " are cut off from the other hosts",
		Mitigates: "the voters of the other zones are a quorum, and a balancer there holds the virtual IP",
	}
}

// victims are the hosts that a scenario disrupts.
type victims []inventory.Host

func (v victims) has(name string) bool {
	return slices.ContainsFunc(v, func(ih inventory.Host) bool { return ih.Name == name })
}

// spared returns those of hosts that are no victims.
func (v victims) spared(hosts []inventory.Host) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return v.has(ih.Name) })
}

// String names the first few.
func (v victims) String() string {
	const most = 4
	names := inventory.HostNames(v)
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// aim returns the scenario's target, and the hosts that it disrupts.
func (s Scenario) aim(c *inventory.Cluster, f Facts) (Target, victims) {
	if s.zone == "" {
		t := s.Choose(f)
		ih, _ := c.HostByName(t.Host)
		return t, victims{ih}
	}
	hit := victims(slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(ih inventory.Host) bool { return ih.Zone != s.zone }))
	if len(hit) == 0 {
		return Target{LeftOut: "no host is in the zone " + s.zone}, nil
	}
	for _, z := range quorum.ProjectZones(f.verdict, c.ZoneByHost(), f.Balancers).Critical() {
		if z.Zone == s.zone {
			return Target{LeftOut: z.String()}, nil
		}
	}
	t := Target{Host: hit[0].Name, Why: s.zone + " has " + hit.String()}
	if i := slices.IndexFunc(f.Masters, hit.has); i >= 0 {
		t.Host, t.Votes = f.Masters[i], true
	}
	for _, what := range s.disrupts() {
		if hit.has(f.Leaders[what]) {
			t.Leads = append(t.Leads, what)
		}
	}
	return t, hit
}

// argumentsFor is Arguments for one of the victims. The operator's machine may be on the hosts' link,
// and must not reach a balancer of the zone, so that one goes off. The other hosts must not reach
// the endpoint.
func (s Scenario) argumentsFor(c *inventory.Cluster, ih inventory.Host, p HostNetwork) []string {
	switch {
	case s.zone == "":
		return s.Arguments(p)
	case ih.Role == inventory.RoleLoadBalancer:
		return Scenario{kind: kindBalancer}.Arguments(p)
	case c.Balances(ih):
		return Scenario{kind: kindMaster}.Arguments(p)
	}
	if p.Masters = p.Others; p.VIP != "" {
		p.Masters = append(p.Masters, p.VIP)
	}
	return s.Arguments(p)
}
