package preflight

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/preflight/linkprobe"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func dualStackHost(name string) checkedHost {
	c := clusters.DualStack(clusters.Prod())
	s := checkedHost{cluster: c, opt: &Options{}, host: hostNamed(c, name)}
	s.facts = healthy(s.host)
	s.facts.Addresses = append(s.facts.Addresses, hostfacts.Address{Interface: "eth0", Prefix: netip.PrefixFrom(s.ipv6(), 64)})
	s.facts.Sysctls[ipv6Forwarding], s.facts.SysctlWritable[ipv6Forwarding], s.facts.MTUs = "0", true, map[string]int{"eth0": 1500}
	return s
}

func TestIPv6OfAHost(t *testing.T) {
	joined := func(s *checkedHost, with netip.Addr) {
		s.facts.Journal, s.facts.NodeIP, s.facts.NodeIPv6 = s.cluster.Metadata.Name, s.host.IP(), with
	}
	line := func(file, key, value string) func(*checkedHost) {
		return func(s *checkedHost) {
			s.facts.IPv6SysctlFiles = []hostfacts.Sysctl{{File: "/etc/sysctl.d/" + file, Key: "net.ipv6.conf.all." + key, Value: value}}
		}
	}
	other := netip.MustParsePrefix("2001:db8:7::7/64")
	for name, row := range map[string]struct {
		change func(*checkedHost)
		want   string // a part of the only error
	}{
		"all is well":                     {func(*checkedHost) {}, ""},
		"a node of the cluster":           {func(s *checkedHost) { joined(s, s.ipv6()) }, ""},
		"a node of an IPv4 cluster":       {func(s *checkedHost) { joined(s, netip.Addr{}) }, "it joined the cluster without IPv6"},
		"such a node while IPv6 is added": {func(s *checkedHost) { joined(s, netip.Addr{}); s.opt.AddsIPv6 = true }, ""},
		"a node with a new address":       {func(s *checkedHost) { joined(s, other.Addr()) }, "it joined the cluster as 2001:db8:7::7"},
		"no IPv6 in the kernel":           {func(s *checkedHost) { delete(s.facts.Sysctls, ipv6Forwarding) }, "the kernel has no IPv6"},
		"IPv6 only on the host's link":    {func(s *checkedHost) { s.facts.Sysctls[ipv6OffForNewLinks] = "1" }, "disabled for new interfaces"},
		"forwarding cannot be set":        {func(s *checkedHost) { s.facts.SysctlWritable[ipv6Forwarding] = false }, "cannot be set"},
		"disabled at the next boot":       {line("10-cis.conf", "disable_ipv6", "1"), "10-cis.conf sets"},
		"enabled in a file":               {line("99-cis.conf", "disable_ipv6", "0"), ""},
		"forwarding off after our file":   {line("99-cis.conf", "forwarding", "0"), "99-cis.conf sets"},
		"forwarding off before it":        {line("10-cis.conf", "forwarding", "0"), ""},
		"another address":                 {func(s *checkedHost) { s.facts.Addresses[2].Prefix = other }, "the host has 2001:db8:7::7"},
		"no address":                      {func(s *checkedHost) { s.facts.Addresses = s.facts.Addresses[:2] }, "has no IPv6 address"},
		"on a second interface":           {func(s *checkedHost) { s.facts.Addresses[2].Interface = "eth1" }, "is on eth1"},
		"the least MTU":                   {func(s *checkedHost) { s.facts.MTUs["eth0"] = 1350 }, ""},
		"no room for the tunnel":          {func(s *checkedHost) { s.facts.MTUs["eth0"] = 1349 }, "an MTU of 1349"},
		"a link inside the pod network": {func(s *checkedHost) {
			s.facts.Addresses = append(s.facts.Addresses, hostfacts.Address{Interface: "eth1", Prefix: netip.MustParsePrefix("2001:db8:1:5::1/64")})
		}, "overlaps 2001:db8:1::/56"},
	} {
		s := dualStackHost("w-1")
		row.change(&s)
		var seen []string
		for _, v := range append(decideIPv6(s), decideOverlap(s)...) {
			if v.Severity == Error {
				seen = append(seen, v.Seen)
			}
		}
		if len(seen) != min(len(row.want), 1) || !strings.Contains(strings.Join(seen, ""), row.want) {
			t.Errorf("%s: %q, want %q", name, seen, row.want)
		}
	}
}

func TestLossesOverIPv6(t *testing.T) {
	all := []checkedHost{dualStackHost("cp-1"), dualStackHost("w-1")}
	l := ipv6LinkBetween(all[0], all[1], all)
	got := decideLinks(all, []linkprobe.Link{l}, []linkprobe.Loss{{Link: l, Kind: linkprobe.Small}, {Link: l, Kind: linkprobe.Overlay}})
	if len(got) != 2 || got[0].Severity != Warning || got[1].Severity != Error || got[1].Seen != "over IPv6, UDP port 8472 does not reach w-1" {
		t.Errorf("%+v", got)
	}
	all[0].facts.Firewalls, all[0].cluster.Spec.Firewall = []string{"nftables"}, inventory.FirewallManage
	if l := ipv6LinkBetween(all[0], all[1], all); l.OverlayPort != 0 {
		t.Error("the tunnel is probed from behind a firewall that apply has yet to open")
	}
}

func TestWithOnlyIPv6AHostNeedsARouteToTheServices(t *testing.T) {
	for route, errors := range map[string]int{"::/0": 0, "2001:db8:2::/112": 0, "2001:db8::/64": 1} {
		s := dualStackHost("w-1")
		s.cluster, s.facts.Routes = clusters.OnlyIPv6(clusters.Prod()), []hostfacts.Address{{Prefix: netip.MustParsePrefix(route)}}
		if got := routeToServices(s); len(got) != errors {
			t.Errorf("with a route to %s: %+v", route, got)
		}
	}
}

func TestAMasterMustSendFromItsInternalAddress(t *testing.T) {
	c := clusters.OnlyIPv6(clusters.Prod())
	for route, want := range map[string]string{
		"dev eth0 proto kernel src 2001:db8::21 metric 256":           "[]",
		"dev eth0 src 2001:db8::bad metric 256":                       "ip route replace 2001:db8::22 dev eth0 src 2001:db8::21",
		"via fe80::1 dev eth0 proto ra src 2001:db8::bad pref medium": "ip route replace 2001:db8::22 via fe80::1 dev eth0 src 2001:db8::21",
		"": "is not known",
	} {
		if got := fmt.Sprint(decideSourceAddress(hostNamed(c, "cp-1"), hostNamed(c, "cp-2"), "2001:db8::22 from :: "+route, true)); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", route, got, want)
		}
	}
}

func TestOnlyAMasterWithRivalAddressesIsAsked(t *testing.T) {
	for address, want := range map[string]bool{"198.51.100.99/24": true, "192.0.2.7/24": false, clusters.Prod().Spec.LoadBalancer.VIP + "/24": false} {
		s := dualStackHost("cp-1")
		s.facts.Addresses = append(s.facts.Addresses, hostfacts.Address{Interface: "eth0", Prefix: netip.MustParsePrefix(address)})
		if s.hasRivalAddress() != want {
			t.Errorf("with %s: want %t", address, want)
		}
	}
}
