// Package firewall finds the rules that a host's firewall lacks for the cluster, and the commands
// that add them. It removes only rules that ha-install has made.
// It never reloads a firewall: that would flush the rules of kube-proxy.
package firewall

import (
	"context"
	"embed"
	"fmt"
	"net/netip"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed *.sh
var scripts embed.FS

// Phase names the step that makes a Change, and its record of pending reloads.
const Phase = "firewall"

// Change adds what is missing: first the files, then the commands.
type Change struct {
	Files    []host.File
	Commands [][]string
	advice   string // replaces the commands for a person
}

// Empty reports whether nothing is missing.
func (c Change) Empty() bool { return len(c.Commands) == 0 }

// ByHand tells an administrator how to make the change.
func (c Change) ByHand() string {
	if c.advice != "" {
		return c.advice
	}
	var lines []string
	for _, argv := range c.Commands {
		lines = append(lines, shell.Quote(argv))
	}
	return "run as root: " + strings.Join(lines, "; ")
}

var activeScript = shell.Script(scripts, "firewall/active.sh", nil)

// Missing reads a host's active firewall. Its change shuts no host out, not even a member that the inventory lacks.
func Missing(ctx context.Context, c *inventory.Cluster, ih inventory.Host, h host.Reader) (Change, error) {
	return compare(ctx, c, ih, h, false)
}

// Surplus is Missing, but also closes the ports of etcd and of our own transfers to all but the inventory's hosts.
func Surplus(ctx context.Context, c *inventory.Cluster, ih inventory.Host, h host.Reader) (Change, error) {
	return compare(ctx, c, ih, h, true)
}

func compare(ctx context.Context, c *inventory.Cluster, ih inventory.Host, h host.Reader, closes bool) (Change, error) {
	out, err := h.Query(ctx, "sh", "-c", activeScript, "firewall", ih.InternalAddress)
	words := strings.Fields(string(out)) // "ufw 2: eth0 inet 198.51.100.11/24 ..."
	if err != nil || len(words) == 0 {
		return Change{}, err
	}
	if len(words) < 5 {
		return Change{}, fmt.Errorf("no interface holds %s", ih.InternalAddress)
	}
	link, _, _ := strings.Cut(words[2], "@")
	subnet, _ := netip.ParsePrefix(words[4]) // a point-to-point address has none
	wanted := rulesFor(c, ih, subnet.Masked())
	wanted.closes = closes
	var ipv6 side
	if c.Spec.Network.DualStack() && ih.Role != inventory.RoleLoadBalancer {
		if ipv6, err = readIPv6Side(ctx, ih, h, link); err != nil {
			return Change{}, err
		}
		wanted.ipv6 = new(ipv6RulesFor(c, ih, ipv6.subnet))
	}
	switch words[0] {
	case "firewalld":
		return forBothFamilies(wanted, side{link, subnet.Masked()}, ipv6, func(r rules, s side) (Change, error) { return firewalld(ctx, h, r, s.link, s.subnet) })
	case "ufw":
		return forBothFamilies(wanted, side{}, side{}, func(r rules, _ side) (Change, error) { return ufw(ctx, h, r) })
	}
	return nftables(ctx, h, wanted, ih.IP())
}
