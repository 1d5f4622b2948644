package firewall

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestTheServiceNetworkIsNotTrusted(t *testing.T) {
	const manage, ipvs = "  firewall: manage\n", "  kubeadm: {kubeProxyConfiguration: {mode: ipvs}}\n"
	ufw := listing(t, "ufw")
	firewalld := strings.ReplaceAll(listing(t, "firewalld"), "trusted: ", "trusted: 10.244.0.0/16 10.96.0.0/12")
	for _, row := range []struct{ name, spec, active, listing, want string }{
		{"ufw loses our rules", manage, "ufw", ufw, "ufw delete allow from 10.96.0.0/12;ufw route delete allow from 10.96.0.0/12;ufw route delete allow to 10.96.0.0/12"},
		{"ufw keeps the administrator's", manage, "ufw", strings.ReplaceAll(ufw, " comment 'ha-install'", ""), ""},
		{"IPVS needs them", manage + ipvs, "ufw", ufw, ""},
		{"a firewall that is not managed keeps them", "", "ufw", ufw, ""},
		{"firewalld loses the source", manage, "firewalld", firewalld,
			"firewall-cmd --zone=trusted --remove-source=10.96.0.0/12;firewall-cmd --permanent --zone=trusted --remove-source=10.96.0.0/12"},
	} {
		c, _, err := inventory.Parse("inventory.yaml", []byte(site+row.spec))
		if err != nil {
			t.Fatal(err)
		}
		change, err := Missing(t.Context(), c, c.Spec.Hosts[3], &recorded{answers: []string{row.active + "\n2: eth0 inet 198.51.100.22/24", row.listing}})
		var got []string
		for _, argv := range change.Commands {
			if line := strings.Join(argv, " "); strings.Contains(line, "10.96.") {
				got = append(got, line)
			}
		}
		if err != nil || strings.Join(got, ";") != row.want {
			t.Errorf("%s: %q, %v", row.name, got, err)
		}
	}
}
