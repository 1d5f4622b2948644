package firewall

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/helper/golden"
)

const site = `apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: lab}
spec:
  kubernetes: {version: v1.37.3}
  endpoint: {host: 198.51.100.10}
  network: {cni: {port: 8473}}
  loadBalancer: {frontends: [{name: web, port: 80, targetPort: 30080, hosts: [cp-2]}]}
  hosts:
  - {name: lb-1, address: 198.51.100.11, role: load-balancer}
  - {name: lb-2, address: 198.51.100.12, role: load-balancer}
  - {name: cp-1, address: 198.51.100.21, role: control-plane}
  - {name: cp-2, address: 198.51.100.22, role: control-plane}
  - {name: cp-3, address: 198.51.100.23, role: control-plane}
`

// recorded answers queries in order, and has no files.
type recorded struct {
	host.Reader
	answers []string
}

func (r *recorded) Query(context.Context, ...string) ([]byte, error) {
	answer := r.answers[0]
	r.answers = r.answers[1:]
	return []byte(answer), nil
}

func (*recorded) Stat(context.Context, ...string) (map[string]host.FileInfo, error) { return nil, nil }

func (*recorded) ReadFile(context.Context, string) ([]byte, error) { return nil, fs.ErrNotExist }

// listing returns what a lab host's firewall printed after apply.
func listing(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name + ".listing")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestMissing(t *testing.T) {
	const farWorker = "  - {name: w-1, address: 203.0.113.7, role: worker}\n"
	without := func(pattern, text string) string { return regexp.MustCompile(pattern).ReplaceAllString(text, "") }
	firewalld, ufw, chains := listing(t, "firewalld"), listing(t, "ufw"), listing(t, "nft-chains")
	for _, row := range []struct {
		name, active string
		host         int
		moreHosts    string
		answers      []string
		whole        bool
	}{
		{"firewalld-whole", "firewalld", 0, "", []string{firewalld}, true},
		{"firewalld-balancer", "firewalld", 0, "", []string{without(`\d+/tcp|rule family.*`, firewalld)}, false},
		{"firewalld-master", "firewalld", 3, "", []string{firewalld}, false},
		{"ufw-whole", "ufw", 3, "", []string{ufw}, true},
		{"ufw-master", "ufw", 3, "", []string{without(`.*ha-install.*`, ufw)}, false},
		{"ufw-other-subnet", "ufw", 3, farWorker, []string{ufw}, false},
		{"nftables-open", "nftables", 3, "", []string{chains, "policy accept;", "policy accept;"}, true},
		{"nftables-master", "nftables", 3, "", []string{chains, "policy drop;", "policy drop;"}, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			c, _, err := inventory.Parse("inventory.yaml", []byte(site+row.moreHosts))
			if err != nil {
				t.Fatal(err)
			}
			ih := c.Spec.Hosts[row.host]
			h := &recorded{answers: append([]string{fmt.Sprintf("%s\n2: eth0@if9 inet %s/24", row.active, ih.Address)}, row.answers...)}
			change, err := Missing(t.Context(), c, ih, h)
			if err != nil || change.Empty() != row.whole {
				t.Fatalf("got %q, %v", change.Commands, err)
			}
			var text []byte
			for _, f := range change.Files {
				text = fmt.Appendf(text, "== %s\n%s", f.Path, f.Content)
			}
			for _, argv := range change.Commands {
				text = fmt.Appendln(text, shell.Quote(argv))
			}
			if !row.whole {
				golden.Check(t, row.name+".txt", text)
			}
		})
	}
}
