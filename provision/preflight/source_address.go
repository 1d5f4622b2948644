package preflight

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// checkSourceAddresses asks each master of a cluster without IPv4 from which address it reaches the
// others. An IPv6 host often has several, and etcd rejects a peer that does not come from the one in its
// certificate. Its own remedy, SetMemberLocalAddr, cannot parse an IPv6 address.
func checkSourceAddresses(ctx context.Context, all []checkedHost, hosts map[string]host.Reader) []Finding {
	found := make([][]Finding, len(all))
	var asking sync.WaitGroup
	for i, s := range all {
		if !s.is(inventory.RoleControlPlane) || !internal(s.host).Is6() || !s.facts.Has(internal(s.host)) {
			continue
		}
		asking.Go(func() {
			ctx, cancel := timing.WithTimeout(ctx, sourceTimeout, timing.SurveyTrips)
			defer cancel()
			for _, peer := range inventory.WithoutHost(s.cluster, s.host.Name).ControlPlanes() {
				route, err := hosts[s.host.Name].Query(ctx, "ip", "-oneline", "route", "get", internal(peer).String())
				found[i] = append(found[i], findingsFor(s.host.Name, checkIPv6, decideSourceAddress(s, peer, string(route), err))...)
			}
		})
	}
	asking.Wait()
	return slices.Concat(found...)
}

const sourceTimeout = 30 * time.Second

// routeAndSource reads "2001:db8::22 from :: via fe80::1 dev eth0 proto ra src 2001:db8::21 metric 1024".
var routeAndSource = regexp.MustCompile(`((?:via \S+ )?dev \S+) .*?src (\S+)`)

func decideSourceAddress(s checkedHost, peer inventory.Host, route string, err error) []verdict {
	own, m := internal(s.host), routeAndSource.FindStringSubmatch(route)
	switch {
	case err != nil || m == nil:
		return warn("its route to "+peer.Name+" is not known", "a route from "+own.String(), "run there: ip route get "+internal(peer).String())
	case m[2] == own.String():
		return nil
	}
	return s.refuseIfNew(fmt.Sprintf("it reaches %s from %s", peer.Name, m[2]), "from "+own.String()+": etcd rejects a member that comes from another address",
		fmt.Sprintf("turn SLAAC and temporary addresses off there; or keep this route, also after a reboot: ip route replace %s %s src %s", internal(peer), m[1], own))
}
