package inventory

import (
	"strings"
	"testing"
)

// localWith returns an inventory in mode local. more is in line 6, among the spec's fields.
func localWith(balancer, more string) string {
	return `apiVersion: ha-install.io/v1alpha1
kind: Cluster
metadata: {name: lab}
spec:
  loadBalancer: {mode: local` + balancer + `}
  ` + more + `
  kubernetes: {version: v1.36.3}
  hosts:
  - {name: cp-1, address: one.example.com, internalAddress: 192.0.2.11, role: control-plane}
  - {name: cp-2, address: 198.51.100.12, role: control-plane}
  - {name: cp-3, address: 203.0.113.13, role: control-plane}
`
}

func TestLocalBalancerDefaults(t *testing.T) {
	c, warnings, err := Parse("f", []byte(localWith("", "failover: fast")))
	if got := report(warnings, err); got != "" {
		t.Fatal(got)
	}
	if lb := c.Spec.LoadBalancer; c.Spec.Endpoint.Address() != "127.0.0.1:7443" || lb.VIP != "" || lb.VirtualRouterID != 0 {
		t.Errorf("endpoint %v, balancer %+v", c.Spec.Endpoint, lb)
	}
	if len(c.Balancers()) > 0 || !c.RunsHAProxy(c.Spec.Hosts[0]) || c.ProbesEtcd() {
		t.Errorf("balancers %v, HAProxy %t, probes of etcd %t", c.Balancers(), c.RunsHAProxy(c.Spec.Hosts[0]), c.ProbesEtcd())
	}
}

func TestLocalBalancer(t *testing.T) {
	const name = "; want a DNS name with a record for each master, such as k8s.example.com"
	for _, r := range []row{
		{name: "a name and a port", with: localWith(", dnsName: k8s.example.com", "endpoint: {host: 127.0.0.1, port: 16443}")},
		{
			name: "a VIP as the endpoint", with: localWith("", "endpoint: {host: 192.0.2.10}"),
			want: `f:6:20: spec.endpoint.host: spec.loadBalancer.mode (line 5) is local, so each node reaches the API at 127.0.0.1; remove it; a name for people goes into spec.loadBalancer.dnsName`,
		},
		{
			name: "the API server's port", with: localWith("", "endpoint: {port: 6443}"),
			want: `f:6:20: spec.endpoint.port: 6443 is where the API server listens on each master, and spec.loadBalancer.mode (line 5) is local: HAProxy on the same host needs another port; remove it to use 7443, or choose another port`,
		},
		{
			name: "a NodePort", with: localWith("", "endpoint: {port: 30443}"),
			want: `f:6:20: spec.endpoint.port: a NodePort or an outgoing connection may take 30443 on a node; remove it to use 7443, or choose a port below 30000`,
		},
		{
			name: "keepalived's settings", with: localWith(", vip: 192.0.2.10, virtualRouterID: 7", ""),
			want: `f:5:36: spec.loadBalancer.vip: mode local has no VIP; remove it, or set mode: masters
f:5:65: spec.loadBalancer.virtualRouterID: mode local has no VIP; remove it, or set mode: masters`,
		},
		{
			name: "frontends", with: localWith(", frontends: [{name: web, port: 80}]", ""),
			want: `f:5:31: spec.loadBalancer.frontends: a local balancer serves only its own node; remove it, and reach your ingress through the nodes or a balancer of your own`,
		},
		{
			name: "a balancer host", with: localWith("", "") + "  - {name: lb-1, address: 192.0.2.21, role: load-balancer}\n",
			want: `f:12:45: warning: spec.hosts[3].role: a load-balancer host, but spec.loadBalancer.mode (line 5) is local: it can serve only a former endpoint; remove the host; if it still holds a VIP, do that after migrate endpoint --finish`,
		},
		{
			name: "host-gw across subnets", with: localWith("", "network: {cni: {backend: host-gw}}"),
			want: `f:6:28: warning: spec.network.cni.backend: host-gw cannot cross a router, and cp-1 (192.0.2.11) and cp-2 (198.51.100.12) seem to be in different subnets; remove it to use vxlan, unless all nodes share one link; preflight checks that`,
		},
		{name: "host-gw in one subnet", with: strings.NewReplacer("198.51.100.", "192.0.2.", "203.0.113.", "192.0.2.").Replace(localWith("", "network: {cni: {backend: host-gw}}"))},
		{
			name: "an address as the name", with: localWith(", dnsName: 192.0.2.10", ""),
			want: `f:5:40: spec.loadBalancer.dnsName: 192.0.2.10 leads to one machine only` + name,
		},
		{
			name: "one master's name", with: localWith(", dnsName: one.example.com", ""),
			want: `f:5:40: spec.loadBalancer.dnsName: already the name of spec.hosts[0] (line 9): clients lose the API if that host fails` + name,
		},
		{
			name: "a name in another mode", old: "host: 192.0.2.10", with: "host: 192.0.2.10\n  loadBalancer: {dnsName: k8s.example.com}",
			want: `f:10:27: spec.loadBalancer.dnsName: only mode local has it; write the name as spec.endpoint.host, or set mode: local`,
		},
	} {
		r.run(t)
	}
}
