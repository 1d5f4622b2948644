package preflight

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestFaultsOfTheNextBoot(t *testing.T) {
	swap := hostfacts.Facts{SwapAtBoot: []string{"/swap.img in /etc/fstab", "dev-zram0.swap"}}
	for _, row := range []struct {
		facts hostfacts.Facts
		edit  func(*inventory.Spec)
		want  string // "" for no fault
		fatal bool
	}{
		{swap, nil, "as root: systemctl mask swap.target dev-zram0.swap", true},
		{swap, func(s *inventory.Spec) { s.Kubeadm.KubeletConfiguration = map[string]any{"failSwapOn": false} }, "", false},
		{swap, func(s *inventory.Spec) { s.Preflight.IgnoreErrors = []string{CheckSwap} }, "swap comes on", false},
		{hostfacts.Facts{DisabledModules: []hostfacts.DisabledModule{{Name: "overlay", File: "cis.conf"}}}, nil, "cis.conf disables overlay", false},
		{hostfacts.Facts{IPv6SysctlFiles: []hostfacts.Sysctl{{File: "cis.conf", Key: "disable_ipv6", Value: "1"}}}, nil, "cis.conf sets disable_ipv6 to 1", false},
		{hostfacts.Facts{HostsRewritten: true, NameInHosts: true}, nil, "cloud-init rewrites", false},
		{hostfacts.Facts{HostsRewritten: true}, nil, "", false},
	} {
		c := clusters.Prod()
		if row.edit != nil {
			row.edit(&c.Spec)
		}
		got := decideNextBoot(checkedHost{c, &Options{}, c.Workers()[0], row.facts})
		if row.want == "" && len(got) > 0 || row.want != "" && (len(got) != 1 || !strings.Contains(got[0].String(), row.want) || got[0].Fatal != row.fatal) {
			t.Errorf("got %+v, want %q, fatal: %t", got, row.want, row.fatal)
		}
	}
}
