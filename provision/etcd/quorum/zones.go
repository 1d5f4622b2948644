package quorum

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ZoneLoss is what would be left if all hosts of a zone failed.
type ZoneLoss struct {
	Zone    string  `json:"zone"`
	MayFail bool    `json:"mayFail"`
	After   Numbers `json:"after"`
	// LosesEndpoint says that no working balancer is outside the zone.
	LosesEndpoint bool `json:"losesEndpoint,omitempty"`
}

// String reads "losing rack-a loses quorum: ...", or says that the zone may fail.
func (z ZoneLoss) String() string {
	switch {
	case !z.After.Holds():
		return fmt.Sprintf("losing %s loses quorum: it needs %d of the %d voters, and %d would be left", z.Zone, z.After.Quorum, z.After.Voters, z.After.Healthy)
	case z.LosesEndpoint:
		return fmt.Sprintf("losing %s loses the endpoint: no balancer would be left", z.Zone)
	}
	return z.Zone + " may fail"
}

// Zones are the losses of all zones, sorted by name.
type Zones []ZoneLoss

// ProjectZones projects the loss of each zone. zoneOf has the hosts' zones, and balancers are the
// managed ones that work. A voter without a zone might be anywhere, so it is lost with every zone.
func ProjectZones(v Verdict, zoneOf map[string]string, balancers []string) (all Zones) {
	for _, zone := range slices.Compact(slices.Sorted(maps.Values(zoneOf))) {
		survives := func(host string) bool { return zoneOf[host] != zone && zoneOf[host] != "" }
		left := v.only(func(m Member) bool { return m.Role == Voter && m.Healthy && survives(m.Host) })
		z := ZoneLoss{Zone: zone, After: numbers(v.Voters, len(left), 0, 0), LosesEndpoint: len(balancers) > 0 && !slices.ContainsFunc(balancers, survives)}
		z.MayFail = z.After.Holds() && !z.LosesEndpoint
		all = append(all, z)
	}
	return all
}

// AllHealthy is the verdict of a cluster with a healthy voter on each host.
func AllHealthy(hosts []string) Verdict {
	v := Verdict{Numbers: numbers(len(hosts), len(hosts), 0, 0)}
	for _, name := range hosts {
		v.Members = append(v.Members, Member{Name: name, Host: name, Role: Voter, State: MemberHealthy, Healthy: true})
	}
	return v
}

// ZonesAtStake returns the zones that may fail now, but no longer after a removal.
func ZonesAtStake(v Verdict, removal Operation, zoneOf map[string]string) (atStake Zones) {
	before := ProjectZones(v, zoneOf, nil)
	for i, z := range ProjectZones(without(v, Project(v, removal)), zoneOf, nil) {
		if before[i].MayFail && !z.MayFail {
			atStake = append(atStake, z)
		}
	}
	return atStake
}

// Critical returns the zones that must not fail.
func (all Zones) Critical() Zones {
	return slices.DeleteFunc(slices.Clone(all), func(z ZoneLoss) bool { return z.MayFail })
}

// Summary says in one line which zones may fail.
func (all Zones) Summary() string {
	var may, mustNot []string
	for _, z := range all {
		if z.MayFail {
			may = append(may, z.Zone)
		} else {
			mustNot = append(mustNot, z.Zone)
		}
	}
	switch {
	case len(may) == 0:
		return "no zone may fail"
	case len(mustNot) == 0:
		return "any one may fail: " + strings.Join(may, ", ")
	}
	return strings.Join(may, " or ") + " may fail, but not " + strings.Join(mustNot, " or ")
}
