package preflight

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
)

func TestRealMachines(t *testing.T) {
	const (
		ours    = "|journal=eyJjbHVzdGVyIjoicHJvZCJ9" // {"cluster":"prod"}
		modules = "modules_known=1|module=overlay|module=br_netfilter|module=vxlan|module=xt_conntrack|module=xt_comment|"
		named   = "resolved_asked=1|resolved=198.51.100.10|name_in_hosts=1"
	)
	allowed := "service=fapolicyd"
	for _, dir := range programDirs {
		allowed += "|fapolicyd_rule=allow perm=any all : dir=" + dir
	}
	for _, row := range []struct {
		facts    string
		check    func(checkedHost) []verdict
		severity Severity
		says     string
	}{
		{"swap_at_boot=/dev/sda3 in /etc/fstab", decideSwap, Error, "systemctl mask swap.target"},
		{"swap=/dev/sda3 partition 1 0 -2", decideSwap, Error, "swapoff -a and systemctl mask swap.target"},
		{"swap_at_boot=/dev/sda3 by its partition type", decideSwap, Error, "systemctl mask swap.target, or"},
		{"swap_at_boot=/etc/waagent.conf", decideSwap, Error, "EnableSwap=n"},
		{modules + "module_off=overlay /etc/modprobe.d/cis.conf", decideModules, Error, "cis.conf disables overlay"},
		{modules + "module_off=br-netfilter /etc/modprobe.d/cis.conf" + ours, decideModules, Warning, "disables br_netfilter"},
		{modules + "module_off=cramfs /etc/modprobe.d/cis.conf", decideModules, OK, ""},
		{modules + "container=lxc|module_off=overlay /etc/modprobe.d/cis.conf", decideModules, OK, ""},
		{"addr=3: eth1 inet 10.100.0.5/24", decideOverlap, Error, "another spec.network.serviceCIDR"},
		{"addr=3: eth1 inet 10.0.0.5/8", decideOverlap, Error, "podCIDR"},
		{"addr=3: eth1 inet 10.100.0.5/24" + ours, decideOverlap, Warning, "renumber"},
		{"resolv=nameserver 10.101.0.53", decideOverlap, Error, "name server 10.101.0.53"},
		{"routed=10.104.0.0/16 via 198.51.100.1 dev eth0", decideOverlap, Warning, "route to 10.104.0.0/16"},
		{"routed=10.0.0.0/8 via 198.51.100.1 dev eth0", decideOverlap, OK, ""},
		{"addr=4: cni0 inet 10.244.1.1/24|addr=5: kube-ipvs0 inet 10.96.0.1/32|routed=10.244.2.0/24 via 198.51.100.22 dev eth0" + ours, decideOverlap, OK, ""},
		{named + "|hosts_rewritten=1", decideEndpointName, Warning, "/etc/cloud/templates"},
		{named, decideEndpointName, OK, ""},
		{"hostname=w-1|nameless=1|hosts_rewritten=1", decideHostname, Warning, "/etc/cloud/templates"},
		{"selinux=1", decideSELinux, Warning, "/etc/selinux/config"},
		{"service=fapolicyd", decideHostServices, Error, "dir=/opt/cni/"},
		{"service=fapolicyd" + ours, decideHostServices, Warning, "fagenrules"},
		{allowed, decideHostServices, OK, ""},
		{"service=nm-cloud-setup", decideHostServices, Warning, "nm-cloud-setup.timer"},
	} {
		s := workerSaying(t, strings.Split(row.facts, "|")...)
		s.cluster.Spec.Endpoint.Host, s.cluster.Spec.LoadBalancer.VIP = "api.example.com", "198.51.100.10"
		v := append(row.check(s), verdict{Severity: OK})[0]
		if v.Severity != row.severity || !strings.Contains(v.Seen+v.Fix, row.says) {
			t.Errorf("%s: %+v, want %s with %q", row.facts, v, row.severity, row.says)
		}
	}
}

func TestVMwaresChecksumsAreALikelyCause(t *testing.T) {
	s := workerSaying(t, "vmxnet3=ens192", "addr=2: ens192 inet 198.51.100.99/24")
	s.host.InternalAddress = "198.51.100.99"
	if got := strings.Join(podObstacles(s), "\n"); !strings.Contains(got, "tx-checksum-ip-generic off") {
		t.Errorf("%q", got)
	}
}

func TestARouterIDThatWasNotCheckedIsSaid(t *testing.T) {
	got := foreignAdverts(testCluster(), nil, vrrpCapture{err: &host.RunError{Code: 127}})
	if len(got) != 1 || got[0].Severity != Warning {
		t.Errorf("%+v", got)
	}
}

// neighbours answers each query for facts with the next state of the VIP's entry.
type neighbours struct {
	host.Reader
	entries []string
}

func (n *neighbours) Query(context.Context, ...string) ([]byte, error) {
	entry := n.entries[0]
	n.entries = n.entries[1:]
	return []byte("clock_begin=1\nclock_end=1\nneighbour=10.0.0.1 dev eth0 lladdr 02:01 REACHABLE\nneighbour=10.0.0.10 dev eth0 " + entry), nil
}

func (*neighbours) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, context.DeadlineExceeded
}

func TestASilentVIPIsNotAlwaysFree(t *testing.T) {
	for _, row := range []struct{ name, entries, journal, want string }{
		{"nobody answers", "INCOMPLETE", "", ""},
		{"a stranger answers", "lladdr 02:99 REACHABLE", "", "Endpoint error"},
		{"an old entry is confirmed", "lladdr 02:99 DELAY|lladdr 02:99 REACHABLE", "", "Endpoint error"},
		{"an old entry is refuted", "lladdr 02:99 PROBE|FAILED", "", ""},
		{"a machine has just given it up", "lladdr 02:99 used 0/9/9probes 1 REACHABLE|FAILED", "", ""},
		{"it answers again", "lladdr 02:99 used 0/9/9 probes 1 REACHABLE|lladdr 02:99 used 0/0/0 probes 1 REACHABLE", "", "Endpoint error"},
		{"a balancer had it a moment ago", "lladdr 02:00:00:00:00:lb-2 REACHABLE", "", ""},
		{"a running cluster stays repairable", "lladdr 02:99 REACHABLE", "lab", "Endpoint warning"},
	} {
		c := testCluster()
		var all []checkedHost
		for _, h := range c.Spec.Hosts {
			all = append(all, checkedHost{c, &Options{}, h, healthy(h)})
		}
		all[2].facts.Journal = row.journal
		dials := []dial{{from: "cp-1", answer: silent}, {from: "lb-1", answer: silent}}
		findSilentHolder(t.Context(), all, map[string]host.Reader{"lb-1": &neighbours{entries: strings.Split(row.entries, "|")}}, dials)
		if got := decideEndpoint(c, all, dials); problems(got) != row.want || row.want != "" && !strings.Contains(got[0].Seen, "02:99") {
			t.Errorf("%s: %+v", row.name, got)
		}
	}
}
