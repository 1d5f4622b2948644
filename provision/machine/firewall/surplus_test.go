package firewall

import (
	"context"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// withRulesFile is a host whose nftables got etcd's port opened to the subnet.
type withRulesFile struct{ *recorded }

func (withRulesFile) ReadFile(_ context.Context, name string) ([]byte, error) {
	if name != nftRules {
		return nil, fs.ErrNotExist
	}
	return []byte("add rule inet filter ha-install-input ip saddr 198.51.100.0/24 tcp dport 2380 accept\n"), nil
}

func TestEtcdIsClosedToTheSubnetOnlyAtTheEnd(t *testing.T) {
	c, _, err := inventory.Parse("inventory.yaml", []byte(site+"  firewall: manage\n"))
	if err != nil {
		t.Fatal(err)
	}
	change := func(read func(context.Context, *inventory.Cluster, inventory.Host, host.Reader) (Change, error), answers ...string) string {
		answers[0] += "\n2: eth0 inet 198.51.100.22/24"
		change, err := read(t.Context(), c, c.Spec.Hosts[3], withRulesFile{&recorded{answers: answers}})
		if err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprint(change.Commands)
		for _, f := range change.Files {
			text += string(f.Content)
		}
		return text
	}
	want := func(text, part string, has bool) {
		t.Helper()
		if strings.Contains(text, part) != has {
			t.Errorf("has %q: want %t in\n%s", part, has, text)
		}
	}

	ufw := listing(t, "ufw") + "ufw allow from 198.51.100.29 to any port 2380 proto tcp comment 'ha-install'\n" +
		"ufw allow from 198.51.100.50 to any port 2379 proto tcp\n"
	first, last := change(Missing, "ufw", ufw), change(Surplus, "ufw", ufw)
	want(first, "ufw allow from 198.51.100.21 to any port 2380", true)
	want(first, "delete allow from 198.", false)
	want(last, "ufw delete allow from 198.51.100.0/24 to any port 2380", true)
	want(last, "ufw delete allow from 198.51.100.29 to any port 2380", true)
	want(last, "198.51.100.50", false)
	want(last, "port 10250", false)

	const wide = `rule family="ipv4" source address="198.51.100.0/24" port port="2380" protocol="tcp" accept`
	firewalld := strings.ReplaceAll(listing(t, "firewalld"), "\ntrusted: ", "\n\t"+wide+"\ntrusted: ")
	want(change(Missing, "firewalld", firewalld), wide, false)
	want(change(Surplus, "firewalld", firewalld), "--permanent --zone=public --remove-rich-rule="+wide, true)

	first = change(Missing, "nftables", listing(t, "nft-chains"), "policy drop;", "policy drop;")
	last = change(Surplus, "nftables", listing(t, "nft-chains"), "policy drop;", "policy drop;")
	want(first, "198.51.100.0/24 tcp dport 2380", true)
	want(last, "198.51.100.0/24 tcp dport 2380", false)
	want(last, "198.51.100.21 tcp dport 2380", true)
}
