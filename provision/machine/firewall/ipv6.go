package firewall

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// side is where a host's address of one family is.
type side struct {
	link   string
	subnet netip.Prefix
}

// readIPv6Side finds the host's IPv6 address. An adopted Node may have none; it gets the link of its first address.
func readIPv6Side(ctx context.Context, ih inventory.Host, h host.Reader, first string) (side, error) {
	if ih.IPv6Address == "" {
		return side{link: first}, nil
	}
	out, err := h.Query(ctx, "ip", "-oneline", "address", "show", "to", ih.IPv6Address)
	if err != nil {
		return side{}, err
	}
	words := strings.Fields(string(out)) // "2: eth0 inet6 2001:db8::11/64 ..."
	if len(words) < 4 {
		return side{}, fmt.Errorf("no interface holds %s", ih.IPv6Address)
	}
	link, _, _ := strings.Cut(words[1], "@")
	subnet, _ := netip.ParsePrefix(words[3]) // a point-to-point address has none
	return side{link, subnet.Masked()}, nil
}

// ipv6RulesFor admits pods and flannel's tunnel. All other ports of the cluster are used over IPv4.
func ipv6RulesFor(c *inventory.Cluster, ih inventory.Host, subnet netip.Prefix) (r rules) {
	r.trusted, _ = networks(c, c.Spec.Network.Stacks()[1]) // no earlier release had IPv6
	port := c.Spec.Network.CNI.OverlayPort()
	for _, peer := range c.Nodes() {
		o := opening{subnet, "udp", port}
		if ip := peer.IPOf(inventory.IPv6); !subnet.Contains(ip) {
			o.from = netip.PrefixFrom(ip, ip.BitLen())
		}
		if port != 0 && peer.Name != ih.Name && !slices.Contains(r.open, o) {
			r.open = append(r.open, o)
		}
	}
	return r
}

// forBothFamilies joins the commands for each family. firewalld may have them in different zones.
func forBothFamilies(wanted rules, first, second side, missing func(rules, side) (Change, error)) (Change, error) {
	c, err := missing(wanted, first)
	if err != nil || wanted.ipv6 == nil {
		return c, err
	}
	more, err := missing(*wanted.ipv6, second)
	c.Commands = append(c.Commands, more.Commands...)
	return c, err
}

// neededICMPv6 is what IPv6 does not work without. firewalld and ufw pass it by themselves.
var neededICMPv6 = []string{"nd-neighbor-solicit", "nd-neighbor-advert", "packet-too-big"}

// accepts returns the rules for an administrator's chain, in the families that it filters.
func (c chain) accepts(wanted rules, own netip.Addr) (lines []string) {
	if c.filters(own) {
		lines = nftAccepts(wanted, c.Hook)
	}
	if !c.filters(netip.IPv6Unspecified()) {
		return lines
	}
	if wanted.ipv6 != nil {
		lines = append(lines, nftAccepts(*wanted.ipv6, c.Hook)...)
	}
	if c.Hook != "input" || wanted.ipv6 == nil && !wanted.ipv6VIP && !own.Is6() {
		return lines
	}
	if wanted.ipv6VIP && !c.filters(own) {
		public := slices.DeleteFunc(slices.Clone(wanted.open), func(o opening) bool { return o.from.IsValid() })
		lines = append(lines, nftAccepts(rules{open: public}, c.Hook)...)
	}
	for _, kind := range neededICMPv6 {
		lines = append(lines, "icmpv6 type "+kind+" accept")
	}
	return lines
}
