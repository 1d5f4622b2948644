package preflight

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// The kernel trusts a neighbour entry for up to 45 s, waits 5 s before it verifies it, and then asks for 3 s.
const (
	neighbourReads = 60
	neighbourPoll  = time.Second
)

// findSilentHolder notes in dials a stranger that holds the VIP behind a firewall. It drops the
// dial, but must answer the ARP request before it. While a host of ours has the VIP, nothing is asked.
func findSilentHolder(ctx context.Context, all []checkedHost, hosts map[string]host.Reader, dials []dial) {
	if len(all) == 0 {
		return
	}
	c := all[0].cluster
	if !managed(c) || unseenBalancer(c, all) || slices.ContainsFunc(all, func(s checkedHost) bool { return s.facts.Has(vip(c)) }) {
		return
	}
	for i, d := range dials {
		from, _ := c.HostByName(d.from)
		if d.answer != silent || !c.Balances(from) {
			continue
		}
		var settled bool
		if dials[i].holder, settled = holderOf(ctx, vip(c), from, all, hosts); settled {
			return
		}
	}
}

// holderOf is strangerAt for a balancer that has just dialled the address. It waits for the answer to settle.
func holderOf(ctx context.Context, a netip.Addr, from inventory.Host, all []checkedHost, hosts map[string]host.Reader) (mac string, settled bool) {
	var began time.Time // this preflight, by that host's clock
	if i := slices.IndexFunc(all, func(s checkedHost) bool { return s.host.Name == from.Name }); i >= 0 {
		began = all[i].facts.Now
	}
	for range neighbourReads {
		facts, err := queryFacts(ctx, all[0].cluster, from, hosts[from.Name])
		if err != nil {
			return "", true // the next step on that host reports it
		}
		if mac, settled = strangerAt(a, facts.Neighbours, all, max(0, facts.Now.Sub(began))+time.Second); settled {
			return mac, true
		}
		_, _ = try(ctx, hosts[from.Name], netip.AddrPortFrom(a, uint16(endpointPort(all[0].cluster))), neighbourPoll/10) // the kernel verifies only entries in use
		phase.Await(ctx, from.Name+" to find out whether anybody still holds "+a.String())
		phase.Pause(ctx, neighbourPoll)
	}
	return "", false
}

// strangerAt returns the MAC address of a machine outside the cluster that has answered for the
// address within maxAge. An older entry settles nothing: its machine may be a balancer that was just reset.
func strangerAt(a netip.Addr, table []hostfacts.Neighbour, all []checkedHost, maxAge time.Duration) (mac string, settled bool) {
	for _, n := range table {
		own := slices.ContainsFunc(all, func(s checkedHost) bool { return slices.Contains(slices.Collect(maps.Values(s.facts.MACs)), n.MAC) })
		switch {
		case n.Address != a || own:
		case n.State == "REACHABLE" && n.Age <= maxAge:
			return n.MAC, true
		case n.State == "REACHABLE" || n.State == "DELAY" || n.State == "PROBE":
			return "", false
		}
	}
	return "", true
}

// silentHolder only warns a cluster that exists: it must stay repairable.
func silentHolder(c *inventory.Cluster, all []checkedHost, d dial) []verdict {
	report := fail
	if slices.ContainsFunc(all, checkedHost.ours) {
		report = warn
	}
	question := "ARP request"
	if vip(c).Is6() {
		question = "neighbour solicitation"
	}
	return report(fmt.Sprintf("a machine that is not ours holds the VIP %s: %s answered the %s of %s", vip(c), d.holder, question, d.from), "an unused address",
		"choose another VIP, or take it from that machine and wait a minute, until the balancer has forgotten it. "+
			"If that is a router that answers for all addresses, add Endpoint to spec.preflight.ignoreErrors")
}

// checkIPv6VIP looks for a stranger at the second VIP. keepalived would take it without duplicate detection.
func checkIPv6VIP(ctx context.Context, c *inventory.Cluster, all []checkedHost, hosts map[string]host.Reader) []Finding {
	second, err := netip.ParseAddr(c.Spec.LoadBalancer.IPv6VIP)
	if err != nil || len(c.Balancers()) == 0 || unseenBalancer(c, all) || slices.ContainsFunc(all, func(s checkedHost) bool { return s.facts.Has(second) }) {
		return nil
	}
	from := c.Balancers()[0]
	_, _ = try(ctx, hosts[from.Name], netip.AddrPortFrom(second, uint16(endpointPort(c))), endpointTimeout) // it only makes the kernel ask
	mac, _ := holderOf(ctx, second, from, all, hosts)
	if mac == "" {
		return nil
	}
	return findingsFor(from.Name, CheckEndpoint, fail(fmt.Sprintf("a machine that is not ours holds %s: %s", second, mac), "an unused address", "choose another spec.loadBalancer.ipv6VIP"))
}
