package inventory

import (
	"fmt"
	"strings"
	"testing"
)

const dualStackFile = `apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: lab}
spec:
  kubernetes: {version: v1.36.3}
  endpoint: {host: 192.0.2.10}
  loadBalancer: {mode: masters}
  network:
    ipv6:
      podCIDR: fd00:1::/56
      serviceCIDR: fd00:2::/112
  hosts:
  - {name: "cp-[1:3]", address: "192.0.2.[21:23]", ipv6Address: "2001:db8::[21:23]", role: master}
  - {name: w-1, address: 192.0.2.31, ipv6Address: "2001:db8::31", role: worker}
`

func TestFamilies(t *testing.T) {
	c, warnings, err := Parse("f", []byte(dualStackFile))
	if got := report(warnings, err); got != "" {
		t.Fatal(got)
	}
	describe := func(n Network, h Host) string {
		return fmt.Sprintln(n.DualStack(), n.PodCIDRs(), n.ServiceCIDRs(), n.CIDRs(), h.NodeIPs(), h.IPs(), h.IPOf(IPv4), h.IPOf(IPv6))
	}
	n, h := c.Spec.Network, c.Spec.Hosts[1]
	if got, want := describe(n, h), "true 10.244.0.0/16,fd00:1::/56 10.96.0.0/12,fd00:2::/112 [10.244.0.0/16 10.96.0.0/12 fd00:1::/56 fd00:2::/112] "+
		"192.0.2.22,2001:db8::22 [192.0.2.22 2001:db8::22] 192.0.2.22 2001:db8::22\n"; got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	n.IPv6, h.IPv6Address = IPv6Networks{}, ""
	if got, want := describe(n, h), "false 10.244.0.0/16 10.96.0.0/12 [10.244.0.0/16 10.96.0.0/12] 192.0.2.22 [192.0.2.22] 192.0.2.22 invalid IP\n"; got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func TestDualStackMistakes(t *testing.T) {
	const (
		networks = "  network:\n    ipv6:\n      podCIDR: fd00:1::/56\n      serviceCIDR: fd00:2::/112\n"
		worker   = `ipv6Address: "2001:db8::31", `
	)
	wantMistakes(t, dualStackFile, map[string]mistake{
		"an IPv6 endpoint":           {[]string{"192.0.2.10", "'2001:db8::10'"}, []string{"6: spec.endpoint.host: the VIP 2001:db8::10 is IPv6, but the hosts' internal addresses are IPv4"}},
		"a second VIP":               {[]string{"masters", "masters, ipv6VIP: '2001:db8::10'"}, nil},
		"a second VIP of IPv4":       {[]string{"masters", "masters, ipv6VIP: 192.0.2.9"}, []string{`7: spec.loadBalancer.ipv6VIP: "192.0.2.9" is not an IPv6 address`}},
		"a host as the second VIP":   {[]string{"masters", "masters, ipv6VIP: '2001:db8::31'"}, []string{"7: spec.loadBalancer.ipv6VIP: already the address of spec.hosts[1]"}},
		"a node without its address": {[]string{worker, ""}, []string{"14: spec.hosts[1].ipv6Address: missing, and spec.network.ipv6 (line 9)"}},
		"addresses without networks": {[]string{networks, "", `ipv6Address: "2001:db8::[21:23]", `, ""}, []string{"10: spec.hosts[1].ipv6Address: the cluster has no IPv6 networks"}},
		"all at once": {[]string{"fd00:1::/56", "10.1.0.0/16", "fd00:2::/112", "fd00:2::/64", "2001:db8::31", "192.0.2.31"}, []string{
			"10: spec.network.ipv6.podCIDR: 10.1.0.0/16 is an IPv4 network",
			"11: spec.network.ipv6.serviceCIDR: fd00:2::/64 is too large for Services; want a /108 to /124",
			"14: spec.hosts[1].ipv6Address: 192.0.2.31 is an IPv4 address",
		}},
		"no pod network":         {[]string{"      podCIDR: fd00:1::/56\n", ""}, []string{"spec.network.ipv6.podCIDR: missing"}},
		"no service network":     {[]string{"      serviceCIDR: fd00:2::/112\n", ""}, []string{"spec.network.ipv6.serviceCIDR: missing"}},
		"one /64 for four nodes": {[]string{"/56", "/64"}, []string{"10: spec.network.ipv6.podCIDR: fd00:1::/64 has room for 1 nodes"}},
		"too many /64":           {[]string{"/56", "/32"}, []string{"10: spec.network.ipv6.podCIDR: fd00:1::/32 is too large"}},
		"overlap":                {[]string{"fd00:2::", "fd00:1::"}, []string{"10: spec.network.ipv6.podCIDR: the pod network fd00:1::/56 and the service network fd00:1::/112 overlap"}},
		"a link-local network":   {[]string{"fd00:1::", "fe80::"}, []string{"10: spec.network.ipv6.podCIDR: fe80:: is a link-local address"}},
		"a link-local address":   {[]string{"2001:db8::31", "fe80::31"}, []string{"14: spec.hosts[1].ipv6Address: fe80::31 is a link-local address"}},
		"an address with a mask": {[]string{"::31", "::31/64"}, []string{`14: spec.hosts[1].ipv6Address: "2001:db8::31/64" is not an IP address`}},
		"a host among the pods":  {[]string{"2001:db8::31", "fd00:1::31"}, []string{"14: spec.hosts[1].ipv6Address: fd00:1::31 is inside the pod network"}},
		"one address twice":      {[]string{"2001:db8::31", "2001:DB8:0::22"}, []string{"14: spec.hosts[1].ipv6Address: the same as spec.hosts[0].ipv6Address (line 13)"}},
		"a short range":          {[]string{"::[21:23]", "::[21:22]"}, []string{"13: spec.hosts[0].ipv6Address: 2 for 3 names"}},
		"a node-ip of one family": {
			[]string{worker, worker + "kubeletArgs: [{name: node-ip, value: 192.0.2.99}], "}, []string{"14: spec.hosts[1].kubeletArgs[0].value: node-ip lacks the host's IPv6 address"},
		},
		"a node-ip of both": {[]string{worker, worker + `kubeletArgs: [{name: node-ip, value: "192.0.2.99,2001:db8::31"}], `}, nil},
		"one mask for both families": {
			[]string{"  hosts:", "  kubeadm: {clusterConfiguration: {controllerManager: {extraArgs: [{name: node-cidr-mask-size, value: '25'}]}}}\n  hosts:"},
			[]string{"12: spec.kubeadm.clusterConfiguration.controllerManager.extraArgs[0].name: the controller-manager of a dual-stack cluster does not start"},
		},
		"a balancer with an address": {
			[]string{"masters", "dedicated", "  hosts:\n", "  hosts:\n  - {name: lb-1, address: 192.0.2.11, role: load-balancer}\n  - {name: lb-2, address: 192.0.2.12, ipv6Address: '2001:db8::12', role: load-balancer}\n"},
			[]string{"14: spec.hosts[1].ipv6Address: a load-balancer host is not a Node"},
		},
		"an adopted cluster without pod networks, and a Node with one address": {
			[]string{"loadBalancer: {mode: masters}", "adopted: {}", "      podCIDR: fd00:1::/56\n", "", worker, ""}, nil,
		},
	})
}

const ipv6OnlyFile = `apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: lab}
spec:
  kubernetes: {version: v1.36.3}
  endpoint: {host: "2001:DB8::10"}
  loadBalancer: {mode: masters}
  network: {podCIDR: "fd00:1::/56", serviceCIDR: "fd00:2::/112"}
  hosts:
  - {name: "cp-[1:3]", address: "2001:db8:0::[21:23]", role: master}
  - {name: w-1, address: "2001:db8::31", role: worker}
`

func TestOnlyIPv6(t *testing.T) {
	c, warnings, err := Parse("f", []byte(ipv6OnlyFile))
	if got := report(warnings, err); got != "" {
		t.Fatal(got)
	}
	if got, want := fmt.Sprintln(c.Spec.Network.Family(), c.Spec.Endpoint.Address(), c.Spec.LoadBalancer.VIP, c.Spec.Hosts[0].NodeIPs()), "IPv6 [2001:db8::10]:8443 2001:db8::10 2001:db8::21\n"; got != want {
		t.Errorf("got  %swant %s", got, want)
	}
	wantMistakes(t, ipv6OnlyFile, map[string]mistake{
		"SSH over IPv4":        {[]string{"w-1, address", "w-1, address: 192.0.2.31, internalAddress"}, nil},
		"the default networks": {[]string{`podCIDR: "fd00:1::/56", serviceCIDR: "fd00:2::/112"`, ""}, []string{"8: spec.network.serviceCIDR: the nodes have IPv6 addresses, but the pod network 10.244.0.0/16 is IPv4"}},
		"a worker with IPv4":   {[]string{"2001:db8::31", "192.0.2.31"}, []string{"11: spec.hosts[1].internalAddress: 192.0.2.31 and the pod network fd00:1::/56 are of different IP families"}},
		"an IPv4 VIP":          {[]string{"2001:DB8::10", "k8s.example.com", "masters", "masters, vip: 192.0.2.10"}, []string{"7: spec.loadBalancer.vip: the VIP 192.0.2.10 is IPv4"}},
		"a second VIP":         {[]string{"masters", "masters, ipv6VIP: '2001:db8::9'"}, []string{"7: spec.loadBalancer.ipv6VIP: the cluster has only IPv6"}},
		"a second address":     {[]string{"w-1,", "w-1, ipv6Address: '2001:db8::32',"}, []string{"11: spec.hosts[1].ipv6Address: the cluster has only IPv6"}},
		"Cilium":               {[]string{"{podCIDR", "{cni: {plugin: cilium}, podCIDR"}, []string{"8: spec.network.cni.plugin: ha-install sets Cilium up only between IPv4 addresses"}},
	})
}

type mistake struct {
	edits []string // old, new, ...
	want  []string // a part of each message, without its column
}

func wantMistakes(t *testing.T, file string, rows map[string]mistake) {
	for name, row := range rows {
		t.Run(name, func(t *testing.T) {
			_, warnings, err := Parse("f", []byte(strings.NewReplacer(row.edits...).Replace(file)))
			var got []string
			for line := range strings.Lines(report(warnings, err)) {
				parts := strings.SplitN(line, ":", 4) // file, line, column, text
				got = append(got, parts[1]+":"+parts[3])
			}
			if len(got) != len(row.want) {
				t.Fatalf("got %q, want %q", got, row.want)
			}
			for i, want := range row.want {
				if !strings.Contains(got[i], want) {
					t.Errorf("got %q, want %q", got[i], want)
				}
			}
		})
	}
}
