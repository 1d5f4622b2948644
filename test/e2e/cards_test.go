//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// secondNetwork is a documentation network (RFC 5737), as the lab's first.
const secondNetwork = "203.0.113."

// giveSecondCard connects hosts by eth1 to a bridge that lies in a network namespace of its own.
func giveSecondCard(t *testing.T, hosts ...string) {
	const namespace = "ha-lab-second"
	remove := func() { _, _ = lab.Run(context.Background(), "ip", "netns", "delete", namespace) } // it may not be there
	remove()
	t.Cleanup(remove)
	script := "ip netns add $0; ip -n $0 link add switch up type bridge"
	for _, host := range hosts {
		pid, err := theLab.PID(t.Context(), host)
		if err != nil {
			t.Fatal(err)
		}
		script += fmt.Sprintf("; ip -n $0 link add %s up master switch type veth peer name eth1 netns %s", host, pid)
	}
	if _, err := lab.Run(t.Context(), "sh", "-ec", script, namespace); err != nil {
		t.Fatal(err)
	}
	for _, host := range hosts {
		own := addressOf(t, host)
		shell(t, host, "ip address add "+secondNetwork+own[strings.LastIndex(own, ".")+1:]+"/24 dev eth1 && ip link set eth1 up")
	}
}

// vipOnASecondCard puts the VIP on another link than the hosts' internal addresses. The default route
// leads there, and the balancers filter by reverse path: either once gave both of them the VIP.
// It leaves no cluster.
func vipOnASecondCard(t *testing.T) {
	const vip = secondNetwork + "10"
	balancers := []string{"lb-1", "lb-2"}
	hosts := append(slices.Clone(balancers), "cp-1")
	borrowHosts(t)
	giveSecondCard(t, hosts...)
	onEach(t, balancers, "sysctl -qw net.ipv4.conf.all.rp_filter=1 && ip route replace default via "+secondNetwork+"1")
	path := writeInventory(t, hosts, func(d document) {
		d.spec()["endpoint"].(map[string]any)["host"] = vip
		d.spec()["loadBalancer"].(map[string]any)["interface"] = "eth1"
	})
	ha(t, "apply", path).want(t, 0)
	holders := func() (all []string) {
		for host, links := range onEach(t, balancers, "ip -o address show to "+vip+" | cut -d ' ' -f 2") {
			if links != "" {
				all = append(all, host+" "+links)
			}
		}
		return all
	}
	first := holders()
	if len(first) != 1 || !strings.HasSuffix(first[0], " eth1") {
		t.Fatalf("the VIP is on %q", first)
	}

	holder, _, _ := strings.Cut(first[0], " ")
	shell(t, holder, "ip link set eth1 down")
	err := lab.Await(t.Context(), "the VIP to leave the dead card", time.Minute, func(ctx context.Context) error {
		if now := holders(); len(now) != 1 || now[0] == first[0] {
			return fmt.Errorf("it is on %q", now)
		}
		_, err := theLab.Exec(ctx, "cp-1", "kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "--request-timeout", "3s", "get", "--raw", "/readyz")
		return err
	})
	if err != nil {
		t.Error(err)
	}
}

// softwarePassesFirewalls closes the firewalls of two bare nodes, so that whichever sends has one.
// It stops each apply when both have their programs, and leaves no cluster.
func softwarePassesFirewalls(t *testing.T) {
	nodes := []string{"cp-1", "w-1"}
	hosts := append([]string{"lb-1"}, nodes...)
	borrowHosts(t)
	for i, row := range []struct{ packages, closed string }{{"ufw", closedByUfw}, {"firewalld netbase", closedByFirewalld}} {
		t.Run(row.packages, func(t *testing.T) {
			if i > 0 {
				recreate(t, hosts...)
			}
			installOn(t, map[string]string{nodes[0]: row.packages, nodes[1]: row.packages})
			onEach(t, nodes, row.closed)
			path := writeInventory(t, hosts, func(d document) { d.spec()["firewall"] = "manage" })
			r := haWatched(t, func(line string) bool {
				return strings.Contains(line, `"phase":"configure"`) && strings.Contains(line, `"kind":"finished"`)
			}, "apply", "--output", "json", path)
			r.want(t, -1)
			wantPassedOn(t, r, nodes...)
		})
	}
}

// wantPassedOn fails unless hosts passed software to each other, among them those named.
func wantPassedOn(t *testing.T, r result, hosts ...string) {
	t.Helper()
	var said []string
	for _, e := range r.events(t) {
		if strings.Contains(e.Message, "own copy") {
			t.Errorf("%s: %s", e.Host, e.Message)
		}
		if strings.Contains(e.Message, "fetched ") {
			said = append(said, e.Host+": "+e.Message)
		}
	}
	t.Log(strings.Join(said, "\n"))
	for _, host := range hosts {
		if !slices.ContainsFunc(said, func(line string) bool { return strings.Contains(line, host) }) {
			t.Errorf("%s neither fetched nor sent software", host)
		}
	}
}
