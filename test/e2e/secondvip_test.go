//go:build e2e

package e2e

import (
	"net"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/lab"
)

// anotherIPv6VIP gives the cluster an ipv6VIP, and replaces it while a client is connected.
func anotherIPv6VIP(t *testing.T) {
	const old, next = lab.IPv6VIP, lab.IPv6VIP + "0"
	with := func(vip string) string {
		return writeInventory(t, nil, func(d document) {
			dualStack(d)
			withIngress(d)
			d.spec()["loadBalancer"].(map[string]any)["ipv6VIP"] = vip
		})
	}
	without, path := needDualStack(t), with(next)
	tunnel, err := theLab.Tunnel("w-1")
	if err != nil {
		t.Fatal(err)
	}
	defer tunnel.Close()
	answers := func(vip string) {
		if err := askIngressAt(t.Context(), vip, tunnel.DialContext); err != nil {
			t.Errorf("the frontend at %s: %v", vip, err)
		}
		kubectl(t, "--server", "https://"+net.JoinHostPort(vip, "6443"), "--tls-server-name", vip, "--request-timeout=5s", "get", "nodes")
	}
	addIPv6(t, "lb-1", "lb-2")
	wantSaid(t, ha(t, "status", "--timeout", "15s", with(old)), "holds the VIP, but not the ipv6VIP")
	ps := startProbes(t, kubeconfigOf(t, without), asTheyAre)
	ha(t, "apply", with(old)).want(t, 0)
	startIngress(t)
	defer kubectl(t, "delete", "daemonset,service", "ingress")
	ha(t, "migrate", "endpoint", path).want(t, 0)
	answers(old)
	answers(next)

	client, err := tunnel.DialContext(t.Context(), "tcp", net.JoinHostPort(old, "6443"))
	if err != nil {
		t.Fatal(err)
	}
	ha(t, "migrate", "endpoint", "--finish", path).want(t, 3, "connected now: sshd on w-1")
	_ = client.Close()
	ha(t, "migrate", "endpoint", "--finish", path).want(t, 0)
	answers(next)
	wantNothingToApply(t, path, "after --finish")
	for host, addresses := range onEach(t, []string{"lb-1", "lb-2"}, "ip -oneline address") {
		if strings.Contains(addresses, old+"/") {
			t.Errorf("%s still holds %s", host, old)
		}
	}
	ha(t, "apply", without).want(t, 0)
	ps.unnoticed(t, "adding, replacing and removing the ipv6VIP")
}
