package preflight

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestEtcdsTimeoutsAreAdvisedByTheRoundTrip(t *testing.T) {
	tuned := func(c *inventory.Cluster) {
		c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"etcd": map[string]any{"local": map[string]any{"extraArgs": []any{
			map[string]any{"name": "heartbeat-interval", "value": "150"}, map[string]any{"name": "election-timeout", "value": "1500"},
		}}}}
	}
	fast, standard := func(c *inventory.Cluster) { c.Spec.Failover = inventory.FailoverFast }, func(*inventory.Cluster) {}
	const tuning = `add {name: heartbeat-interval, value: "150"} and {name: election-timeout, value: "1500"} to spec.kubeadm.clusterConfiguration.etcd.local.extraArgs`
	for i, row := range []struct {
		edit func(*inventory.Cluster)
		ms   int
		fix  string
	}{
		{standard, 100, ""}, {standard, 101, tuning}, {tuned, 150, ""},
		{fast, 50, ""}, {fast, 60, "remove spec.failover"}, {fast, 120, "remove spec.failover, and " + tuning},
	} {
		c := clusters.Prod()
		row.edit(c)
		if v := decideRoundTrip(c, "cp-3", time.Duration(row.ms)*time.Millisecond)[0]; v.Fix != row.fix || v.Severity == OK != (row.fix == "") {
			t.Errorf("row %d: %+v", i, v)
		}
	}
}

func TestThePortsOfTheUsersPodNetworkAreNamed(t *testing.T) {
	const ours = "journal=eyJjbHVzdGVyIjoicHJvZCJ9" // {"cluster":"prod"}
	for _, row := range []struct{ source, facts, want string }{
		{"https://example.com/calico-vxlan.yaml", "firewall=nftables", "warning: UDP 4789, for Calico's VXLAN"},
		{"Calico.yaml", "firewall=firewalld", "TCP 179 and IP protocol 4"},
		{"cilium.yaml", "", "ok: ha-install neither opens nor probes the ports of your pod network: UDP 8472, TCP 4240"},
		{"other.yaml", "firewall=nftables", "warning: the ports that its manual lists"},
		{"cilium.yaml", "firewall=nftables|" + ours, "nothing"},
		{"", "firewall=nftables", "nothing"},
	} {
		s := workerSaying(t, strings.Split(row.facts, "|")...)
		if row.source != "" {
			s.cluster.Spec.Network.CNI.Plugin, s.cluster.Spec.Addons = inventory.CNINone, []inventory.Addon{{Name: "pods", Manifest: row.source}}
		}
		got := "nothing"
		for _, f := range decideOwnPodNetwork([]checkedHost{s}) {
			got = fmt.Sprintf("%s: %s; %[1]s: %[3]s", f.Severity, f.Seen, f.Wanted)
		}
		if !strings.Contains(got, row.want) {
			t.Errorf("%s, %s: %s; want %s", row.source, row.facts, got, row.want)
		}
	}
}
