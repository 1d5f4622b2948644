package firewall

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// Preflight asks a firewall that is not ours only for the ports that the inventory cannot do without.
func TestThePortForBackupsIsOptionalByDefault(t *testing.T) {
	const toMasters = `copies: [{to: "masters:///var/backups"}]`
	for fields, want := range map[string]struct{ managed, checked bool }{
		"":                           {managed: true},
		"schedule: 6h":               {managed: true},
		toMasters:                    {managed: true},
		"schedule: 6h, " + toMasters: {managed: true, checked: true},
		"schedule: off":              {},
	} {
		c := clusters.WithBackup(clusters.Prod(), fields)
		opens := func() bool {
			r := rulesFor(c, clusters.Host(c, "cp-1"), netip.MustParsePrefix("198.51.100.0/24"))
			return slices.ContainsFunc(r.open, func(o opening) bool { return o.port == templates.ReceivePort })
		}
		checked := opens()
		c.Spec.Firewall = inventory.FirewallManage
		if managed := opens(); managed != want.managed || checked != want.checked {
			t.Errorf("%q: opened in a managed firewall: %t, demanded of another: %t", fields, managed, checked)
		}
	}
}
