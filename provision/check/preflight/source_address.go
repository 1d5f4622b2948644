package preflight

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// checkSourceAddresses asks the masters from which address they reach each other. etcd rejects a peer that
// does not come from the one in its certificate. Its own remedy, SetMemberLocalAddr, cannot parse IPv6.
func checkSourceAddresses(ctx context.Context, all []checkedHost, hosts map[string]host.Reader) []Finding {
	found := parallel.Map(all, func(s checkedHost) (own []Finding) {
		if !s.is(inventory.RoleControlPlane) || !s.hasRivalAddress() {
			return nil
		}
		ctx, cancel := timing.WithTimeout(ctx, sourceTimeout, timing.SurveyTrips)
		defer cancel()
		for _, peer := range inventory.WithoutHost(s.cluster, s.host.Name).ControlPlanes() {
			route, err := hosts[s.host.Name].Query(ctx, "ip", "-oneline", "route", "get", internal(peer).String())
			joins := s.isNew() || slices.ContainsFunc(all, func(o checkedHost) bool { return o.host.Name == peer.Name && o.isNew() })
			if err != nil {
				route = nil
			}
			own = append(own, findingsFor(s.host.Name, CheckInternalAddress, decideSourceAddress(s.host, peer, string(route), joins))...)
		}
		return own
	})
	return slices.Concat(found...)
}

// hasRivalAddress reports whether the kernel may prefer another address to the internal one. It never prefers a VIP.
func (s checkedHost) hasRivalAddress() bool {
	own := internal(s.host)
	return s.facts.Has(own) && slices.ContainsFunc(s.facts.Addresses, func(a hostfacts.Address) bool {
		other := a.Prefix.Addr()
		return other != own && other != vip(s.cluster) && other.Is6() == own.Is6() && other.IsGlobalUnicast() && (own.Is6() || a.Prefix.Contains(own))
	})
}

const sourceTimeout = 30 * time.Second

// routeAndSource reads "2001:db8::22 from :: via fe80::1 dev eth0 proto ra src 2001:db8::21 metric 1024".
var routeAndSource = regexp.MustCompile(`((?:via \S+ )?dev \S+) .*?src (\S+)`)

// decideSourceAddress only warns of IPv4, where such clusters exist: etcd also accepts the address that
// DNS has for the master's name.
func decideSourceAddress(from, peer inventory.Host, route string, joins bool) []verdict {
	own, m := internal(from), routeAndSource.FindStringSubmatch(route)
	switch {
	case m == nil:
		return warn("its route to "+peer.Name+" is not known", "a route from "+own.String(), "run there: ip route get "+internal(peer).String())
	case m[2] == own.String():
		return nil
	}
	report := warn
	if joins && own.Is6() {
		report = fail
	}
	return report(fmt.Sprintf("it reaches %s from %s", peer.Name, m[2]), "from "+own.String()+": etcd rejects a member that comes from another address",
		fmt.Sprintf("take that address from the host; or add this route, also after a reboot: ip route replace %s %s src %s", internal(peer), m[1], own))
}
