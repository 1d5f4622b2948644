package upgrade

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestUpgradeOrder(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	seen := func(api, etcd, kubelet, cordoned string) nodeUpgradeState {
		return nodeUpgradeState{kubelet: kubelet, cordoned: cordoned, manifests: map[string]string{
			"kube-apiserver": api, "kube-controller-manager": api, "kube-scheduler": api, "etcd": etcd}}
	}
	const to, from = clusters.WantedVersion, clusters.OlderVersion
	old, done := seen(from, "3.6.6-0", from, ""), seen(to, "3.6.8-0", to, "")
	noScheduler := seen(from, "3.6.6-0", from, "")
	delete(noScheduler.manifests, "kube-scheduler")
	tests := []struct {
		name   string
		nodes  [3]nodeUpgradeState
		leader string
		want   string
	}{
		{"the leader last", [3]nodeUpgradeState{old, old, old}, "cp-1", "cp-2 cp-3 cp-1"},
		{"no leader", [3]nodeUpgradeState{old, old, old}, "", "cp-1 cp-2 cp-3"},
		{"one is upgraded", [3]nodeUpgradeState{done, old, old}, "cp-2", "cp-1 cp-3 cp-2"},
		{"only its manifests are new", [3]nodeUpgradeState{old, seen(to, "3.6.8-0", from, ""), old}, "cp-3", "cp-2 cp-1 cp-3"},
		{"a new etcd manifest alone does not change the order", [3]nodeUpgradeState{old, old, seen(from, "3.6.8-0", from, "")}, "cp-1", "cp-2 cp-3 cp-1"},
		{"only the leader's kubelet is new", [3]nodeUpgradeState{old, old, seen(from, "3.6.6-0", to, "")}, "cp-3", "cp-3 cp-1 cp-2"},
		{"only drained", [3]nodeUpgradeState{old, seen(from, "3.6.6-0", from, upgradeCordonOwner), old}, "cp-2", "cp-2 cp-1 cp-3"},
		{"upgraded but still cordoned", [3]nodeUpgradeState{old, seen(to, "3.6.8-0", to, upgradeCordonOwner), old}, "cp-1", "cp-2 cp-3 cp-1"},
		{"a manifest is missing", [3]nodeUpgradeState{old, old, noScheduler}, "cp-1", "cp-3 cp-2 cp-1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			nodes := map[string]nodeUpgradeState{}
			for i, ih := range c.ControlPlanes() {
				nodes[ih.Name] = tt.nodes[i]
			}
			if got := strings.Join(inventory.HostNames(upgradeOrder(c, nodes, tt.leader)), " "); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}
