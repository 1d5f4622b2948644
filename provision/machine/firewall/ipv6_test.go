package firewall

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// Each firewall has the rules for IPv4 already. cp-3 is outside the IPv6 subnet of cp-2.
func TestMissingForIPv6(t *testing.T) {
	c, _, err := inventory.Parse("inventory.yaml", []byte(site))
	if err != nil {
		t.Fatal(err)
	}
	c = clusters.DualStack(c)
	c.Spec.Hosts[4].IPv6Address = "2001:db8:9::23"
	chain := func(family, name string) string {
		return fmt.Sprintf(`{"chain": {"family": %q, "table": "filter", "name": %q, "type": "filter", "hook": "input"}}`, family, name)
	}
	chains := `{"nftables": [` + strings.Join([]string{chain("inet", "input"), chain("ip", "input"), chain("ip6", "input"), chain("ip6", "INPUT")}, ",") + "]}"
	const openZone, closedZone = "target: ACCEPT\ntrusted: 10.244.0.0/16", "target: default\ntrusted: 10.244.0.0/16"
	for active, answers := range map[string][]string{
		"firewalld": {"internal\n==\n" + openZone + "\n==\n" + openZone, "public\n==\n" + closedZone + "\n==\n" + closedZone},
		"ufw":       {listing(t, "ufw"), listing(t, "ufw")},
		"nftables":  {chains, "policy drop;", "policy drop;", "policy drop;"},
	} {
		h := &recorded{answers: append([]string{active + "\n2: eth0 inet 198.51.100.22/24", "2: eth0 inet6 2001:db8::22/64 scope global"}, answers...)}
		change, err := Missing(t.Context(), c, c.Spec.Hosts[3], h)
		if err != nil {
			t.Fatal(err)
		}
		var text []byte
		for _, f := range change.Files {
			text = fmt.Appendf(text, "== %s\n%s", f.Path, f.Content)
		}
		for _, argv := range change.Commands {
			text = fmt.Appendln(text, shell.Quote(argv))
		}
		golden.Check(t, active+"-dual-stack.txt", text)
	}
}
