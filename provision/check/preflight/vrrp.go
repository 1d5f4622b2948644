package preflight

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

//go:embed vrrp.pl
var vrrpScript string

const (
	// listenFor exceeds VRRP's default advert interval of 1 s.
	listenFor     = 1500 * time.Millisecond
	listenTimeout = listenFor + 10*time.Second
)

// vrrpCapture is the VRRP traffic captured on one balancer's link.
type vrrpCapture struct {
	host    string
	adverts []advert
	known   bool // capture skipped: its keepalived already uses the router ID
	err     error
}

// advert is one VRRP announcement, of version 2 or 3.
type advert struct {
	source, destination netip.Addr
	version             int
	routerID            int
	priority            int
	addresses           []netip.Addr // the virtual ones
}

// listen captures VRRP adverts on all balancers in parallel.
func listen(ctx context.Context, c *inventory.Cluster, hosts map[string]host.Reader, opt *Options) []vrrpCapture {
	if !managed(c) {
		return nil
	}
	known := c.Spec.LoadBalancer.VirtualRouterID
	if opt.ListenAlways {
		known = 0
	}
	balancers := slices.DeleteFunc(c.Balancers(), func(h inventory.Host) bool {
		return hosts[h.Name] == nil || opt.ConnectErrors[h.Name] != nil || !internal(h).IsValid()
	})
	return parallel.Map(balancers, func(h inventory.Host) (heard vrrpCapture) {
		ctx, cancel := timing.WithTimeout(ctx, listenTimeout, timing.ReadTrips)
		defer cancel()
		out, err := hosts[h.Name].Query(ctx, "perl", "-e", vrrpScript, strconv.FormatFloat(listenFor.Seconds(), 'f', -1, 64),
			internal(h).String(), c.Spec.LoadBalancer.Interface, strconv.Itoa(known))
		if err == nil {
			heard, err = parseVRRPCapture(out)
		}
		heard.host, heard.err = h.Name, err
		return heard
	})
}

// parseVRRPCapture reads the answer of vrrp.pl.
func parseVRRPCapture(out []byte) (vrrpCapture, error) {
	var got vrrpCapture
	for line := range bytes.Lines(out) {
		switch text := string(bytes.TrimSpace(line)); text {
		case "end":
			return got, nil
		case "known":
			got.known = true
		default:
			packet, err := hex.DecodeString(text)
			if err != nil {
				return vrrpCapture{}, fmt.Errorf("parse the VRRP capture: %w", err)
			}
			if a, ok := parseAdvert(packet); ok {
				got.adverts = append(got.adverts, a)
			}
		}
	}
	return vrrpCapture{}, errors.New("parse the VRRP capture: the output is truncated")
}

// vrrpIn returns the addresses of an IP packet of either family, and its VRRP message or nil.
func vrrpIn(p []byte) (source, destination netip.Addr, message []byte) {
	const header4, header6, protocol = 20, 40, 112
	var begin, end int
	switch {
	case len(p) >= header4 && p[0]>>4 == 4 && p[9] == protocol:
		source, destination = netip.AddrFrom4([4]byte(p[12:])), netip.AddrFrom4([4]byte(p[16:]))
		begin, end = int(p[0]&0xf)*4, int(p[2])<<8|int(p[3])
	case len(p) >= header6 && p[0]>>4 == 6 && p[6] == protocol:
		source, destination = netip.AddrFrom16([16]byte(p[8:])), netip.AddrFrom16([16]byte(p[24:]))
		begin, end = header6, header6+(int(p[4])<<8|int(p[5]))
	}
	if begin < header4 || end > len(p) || end < begin {
		return source, destination, nil
	}
	return source, destination, p[begin:end]
}

// parseAdvert parses an IP packet. It returns false unless it is a VRRP advert.
func parseAdvert(p []byte) (advert, bool) {
	const (
		kind     = 1 // advertisement, the only packet type
		fixed    = 8
		password = 8 // the trailer of version 2
	)
	source, destination, v := vrrpIn(p)
	if len(v) < fixed {
		return advert{}, false
	}
	a := advert{source: source, destination: destination, version: int(v[0] >> 4), routerID: int(v[1]), priority: int(v[2])}
	if v[0]&0xf != kind || a.version != 2 && a.version != 3 {
		return advert{}, false
	}
	size := source.BitLen() / 8
	end := fixed + size*int(v[3])
	if len(v) < end || a.version == 2 && len(v) < end+password { // CARP shares the protocol number, but is shorter than this count implies
		return a, true
	}
	for raw := range slices.Chunk(v[fixed:end], size) {
		address, _ := netip.AddrFromSlice(raw) // it has either size
		a.addresses = append(a.addresses, address)
	}
	return a, true
}

// decideRouterID checks that only this cluster's hosts announce its router ID or
// VIP on the balancers' links.
func decideRouterID(c *inventory.Cluster, all []checkedHost, list []vrrpCapture) []Finding {
	var out []Finding
	for _, h := range list {
		out = append(out, findingsFor(h.host, CheckVirtualRouterID, foreignAdverts(c, all, h))...)
	}
	return out
}

// decideVIPHolders finds balancers that do not hear each other. Only a look at the whole cluster fails for it,
// because apply may be the repair.
func decideVIPHolders(c *inventory.Cluster, all []checkedHost, opt *Options) []Finding {
	var holders []string
	for _, s := range all {
		if managed(c) && slices.Contains(inventory.HostNames(c.Balancers()), s.host.Name) && s.facts.Has(vip(c)) {
			holders = append(holders, s.host.Name)
		}
	}
	if len(holders) < 2 || !opt.ListenAlways {
		return nil
	}
	return findingsFor(holders[0], CheckVirtualRouterID, fail(strings.Join(holders, " and ")+" hold the VIP at once",
		"balancers that hear each other's VRRP adverts", "let IP protocol 112 (VRRP) pass between them, in their firewalls and in the network"))
}

func foreignAdverts(c *inventory.Cluster, all []checkedHost, h vrrpCapture) []verdict {
	id := c.Spec.LoadBalancer.VirtualRouterID
	var missing *host.RunError
	switch {
	case errors.As(h.err, &missing) && missing.Code == 127:
		return warn("router ID "+strconv.Itoa(id)+" was not checked", "perl, which listens for other virtual routers", "install perl, then run the same command again")
	case h.err != nil:
		return warn("cannot capture VRRP traffic: "+brief(h.err), "no other host announcing router ID "+strconv.Itoa(id),
			"check that by hand, or choose another loadBalancer.virtualRouterID")
	case h.known:
		return ok("%d, in use by this cluster", id)
	}
	var out []verdict
	var used []int
	for _, a := range h.adverts {
		who, mayAnnounce := announcer(c, all, a.source)
		if mayAnnounce {
			continue
		}
		if !slices.Contains(used, a.routerID) {
			used = append(used, a.routerID)
		}
		what := fmt.Sprintf("%s announces router ID %d (VRRP version %d, priority %d, for %s)", who, a.routerID, a.version, a.priority, addressesIn(a))
		switch v := vip(c); {
		case slices.Contains(a.addresses, v):
			out = append(out, fail(what, v.String()+", the VIP, on this cluster's balancers alone",
				"choose another VIP. Only if that host is a former balancer of this cluster, as root on it: systemctl disable --now keepalived")...)
		case a.routerID == id:
			out = append(out, fail(what, fmt.Sprintf("no other virtual router with ID %d on the link", id),
				"set another loadBalancer.virtualRouterID (1 to 255) in the inventory")...)
		}
	}
	if len(out) > 0 {
		return out
	}
	seen := fmt.Sprintf("nobody else announced %d within %s", id, listenFor)
	if len(used) > 0 {
		slices.Sort(used)
		seen += ", others have " + strings.Trim(fmt.Sprint(used), "[]")
	}
	return ok("%s", seen)
}

// announcer names the sender of an advert and reports whether it may announce. Any
// inventory host but a worker may: it can be a current, former or future balancer.
func announcer(c *inventory.Cluster, all []checkedHost, source netip.Addr) (string, bool) {
	may := func(h inventory.Host) bool { return h.Role != inventory.RoleWorker }
	for _, s := range all { // multicast uses the interface's first address
		if s.facts.Has(source) {
			return fmt.Sprintf("%s (%s)", s.host.Name, source), may(s.host)
		}
	}
	for _, h := range c.Spec.Hosts {
		if internal(h) == source {
			return fmt.Sprintf("%s (%s)", h.Name, source), may(h)
		}
	}
	return source.String(), false
}

func addressesIn(a advert) string {
	var list []string
	for _, address := range a.addresses {
		list = append(list, address.String())
	}
	if len(list) == 0 {
		return "no " + string(inventory.FamilyOf(a.source)) + " address"
	}
	return joinUpTo(list, 5)
}
