package netpolicy

import (
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestDecide(t *testing.T) {
	flannel := func(p inventory.NetworkPolicy) inventory.CNI {
		return inventory.CNI{Plugin: inventory.CNIFlannel, NetworkPolicy: p}
	}
	other := inventory.CNI{Plugin: inventory.CNIManifests}
	for _, row := range []struct {
		name  string
		cni   inventory.CNI
		state State
		want  Action
	}{
		{"a new cluster enforces", flannel(""), State{New: true, Image: "i"}, Install},
		{"unless it is told not to", flannel("ignore"), State{New: true, Image: "i"}, Leave},
		{"a bundle without the image still installs a cluster", flannel(""), State{New: true}, Ask},
		{"a running cluster is asked", flannel(""), State{Image: "i"}, Ask},
		{"and may agree", flannel("enforce"), State{Image: "i"}, Install},
		{"a firewall that runs is updated", flannel(""), State{Installed: true, Image: "i"}, Install},
		{"or kept, without an image", flannel(""), State{Installed: true}, Leave},
		{"or removed on request", flannel("ignore"), State{Installed: true}, Remove},
		{"another pod network gets none", other, State{New: true, Image: "i"}, Leave},
		{"and does not silently lose one", other, State{Installed: true, Image: "i"}, Leave},
	} {
		if got := Decide(row.cni, row.state); got != row.want {
			t.Errorf("%s: %d, want %d", row.name, got, row.want)
		}
	}
}
