//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"
)

// refuseRealMachines needs bare hosts. A firewalled stranger holds the VIP, a storage network lies
// in the service network, cloud-init owns /etc/hosts, and a balancer has no perl.
func refuseRealMachines(t *testing.T) {
	t.Cleanup(func() { onEach(t, baseHosts, "ip neigh flush to "+theLab.VIP) }) // they would remember the stranger
	breakOn(t, "w-1", "ip netns add stranger", "ip netns delete stranger")
	shell(t, "w-1", "ip link add stranger link eth0 address 02:00:00:00:99:99 netns stranger type macvlan && "+
		"ip -n stranger address add "+theLab.VIP+"/24 dev stranger && ip -n stranger link set stranger up && "+
		"ip -n stranger rule add ipproto 6 blackhole") // no TCP
	breakOn(t, "cp-1", "ip address add 10.100.0.5/24 dev eth0", "ip address del 10.100.0.5/24 dev eth0")
	breakOn(t, "cp-2", `printf '# manage_etc_hosts\n%s api.lab.test\n' `+theLab.VIP+" >>/etc/hosts", "sed -i '/manage_etc_hosts/d; /api.lab.test/d' /etc/hosts")
	breakOn(t, "lb-2", "mv /usr/bin/perl /usr/bin/perl.away", "mv /usr/bin/perl.away /usr/bin/perl")
	r := ha(t, "preflight", writeInventory(t, nil, func(d document) {
		d.spec()["endpoint"].(map[string]any)["host"] = "api.lab.test"
		d.spec()["loadBalancer"].(map[string]any)["vip"] = theLab.VIP
	}))
	r.want(t, 4)
	wantSaid(t, r, "02:00:00:00:99:99 answered", "10.100.0.5/24 on eth0 overlaps", "cloud-init rewrites", "was not checked")
}

// serviceNetworkLosesTrust closes the firewalls of a running cluster's nodes, with the rules of an earlier release.
func serviceNetworkLosesTrust(t *testing.T) {
	const services = "10.96.0.0/12"
	installOn(t, map[string]string{"w-1": "ufw", "cp-3": "firewalld netbase"})
	breakOn(t, "cp-3", closedByFirewalld+" && for when in '' --permanent; do firewall-cmd $when --zone=trusted --add-source="+services+"; done", "systemctl disable --now firewalld")
	breakOn(t, "w-1", "for rule in 'allow from' 'route allow from' 'route allow to'; do ufw $rule "+services+" comment ha-install; done && "+closedByUfw, "ufw --force reset")
	path := writeInventory(t, nil, func(d document) { d.spec()["firewall"] = "manage" })
	ha(t, "apply", path).want(t, 0)
	for host, script := range map[string]string{"w-1": "ufw show added", "cp-3": "firewall-cmd --zone=trusted --list-sources; firewall-cmd --permanent --zone=trusted --list-sources"} {
		if rules := shell(t, host, script); strings.Contains(rules, services) || !strings.Contains(rules, "10.244.0.0/16") {
			t.Errorf("%s has these rules:\n%s", host, rules)
		}
	}
	awaitFaultless(t, path, time.Minute)
	for _, host := range []string{"w-1", "cp-3"} { // a Service with pods behind it, and one with hosts
		shell(t, host, "timeout 5 bash -c ': </dev/tcp/10.96.0.10/53 && : </dev/tcp/10.96.0.1/443'")
	}
}
