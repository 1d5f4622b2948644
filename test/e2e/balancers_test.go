//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"
)

// restartBalancers power-cycles both balancers in turn. The VIP's holder goes first, so the
// VIP moves twice.
func restartBalancers(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	kubeconfig := kubeconfigOf(t, path)
	first := vipHolder(t, path)
	order := []string{first, "lb-1"}
	if first == "lb-1" {
		order[1] = "lb-2"
	}
	ps := startProbes(t, kubeconfig)
	for _, host := range order {
		if now := vipHolder(t, path); now != host {
			t.Errorf("before %s restarts, %s holds the VIP", host, now)
		}
		power(t, host, false)
		power(t, host, true)
		awaitFaultless(t, path, 2*time.Minute)
	}
	ps.await(t, 40, time.Minute)
	ps.stop(t, "both balancers started anew, one after the other")
	if now := vipHolder(t, path); now != first {
		t.Errorf("the VIP is held by %q, want it back on %s", now, first)
	}
}

// badConfiguration renames HAProxy's user, so that HAProxy rejects the configuration from
// apply. The running HAProxy must keep serving.
func badConfiguration(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, 3*time.Minute)
	holder := vipHolder(t, path)
	const (
		byHand = "# by hand"
		serves = `systemctl show -p MainPID --value haproxy.service; tail -n 1 /etc/haproxy/haproxy.cfg`
	)
	rename := func(from, to string) {
		shell(t, holder, "sed -i 's/^"+from+":/"+to+":/' /etc/passwd")
	}
	shell(t, holder, "echo '"+byHand+"' >>/etc/haproxy/haproxy.cfg")
	rename("haproxy", "haproxy-renamed")
	t.Cleanup(func() { rename("haproxy-renamed", "haproxy") })
	before := shell(t, holder, serves)
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)

	r := ha(t, "apply", path)
	r.want(t, 6, holder, "HAProxy refuses its new configuration", "cannot find user id")
	if now := shell(t, holder, serves); now != before || !strings.Contains(now, byHand) {
		t.Errorf("HAProxy's process and its file were\n%s, and are now\n%s", before, now)
	}
	rename("haproxy-renamed", "haproxy")
	ha(t, "apply", path).want(t, 0)
	if now := shell(t, holder, serves); strings.Contains(now, byHand) {
		t.Errorf("apply did not rewrite the file after HAProxy's user was restored:\n%s", now)
	}
	ps.await(t, 40, time.Minute)
	for _, report := range ps.stop(t, "a configuration that HAProxy refuses") {
		if n := len(report.Failures); n > 0 {
			t.Errorf("%d requests failed, want none", n)
		}
	}
	awaitFaultless(t, path, time.Minute)
}

// managedByNM gives eth0 a static profile, as the installers of RHEL and its kin do.
const managedByNM = `printf '[keyfile]\nunmanaged-devices=none\n[main]\ndns=none\n' >/etc/NetworkManager/conf.d/lab.conf
mkdir -p /run/udev/data && echo I:1 >/run/udev/data/n"$(cat /sys/class/net/eth0/ifindex)" # no udev announces it in a container
systemctl restart NetworkManager
nmcli connection add type ethernet ifname eth0 con-name lab ipv6.method disabled ipv4.method manual ipv4.gateway 198.51.100.1 \
	ipv4.addresses "$(ip -o -4 address show eth0 | awk 'NR == 1 { print $4 }')"
nmcli --wait 20 connection up lab`

// restartNetworkManager restarts it on the VIP's holder, and then has it set up the interface again.
func restartNetworkManager(t *testing.T) {
	path := writeInventory(t, nil, nil)
	installOn(t, map[string]string{"lb-1": "network-manager", "lb-2": "network-manager"})
	t.Cleanup(func() { onEach(t, []string{"lb-1", "lb-2"}, "systemctl disable --now NetworkManager") })
	onEach(t, []string{"lb-1", "lb-2"}, managedByNM)
	for _, command := range []string{"systemctl restart NetworkManager", "nmcli connection up lab"} {
		awaitFaultless(t, path, time.Minute)
		ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
		shell(t, vipHolder(t, path), command+" && sleep 3 && nmcli -g GENERAL.CONNECTION device show eth0 | grep -x lab")
		ps.await(t, 40, time.Minute)
		for _, report := range ps.stop(t, command) {
			if n := len(report.Failures); n > 30 {
				t.Errorf("%s: %d writes failed, more than in a failover", command, n)
			}
		}
	}
	awaitFaultless(t, path, time.Minute)
}
