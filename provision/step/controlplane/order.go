package controlplane

import (
	"cmp"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// Standing is what a workflow knows about a master before the first turn.
type Standing struct {
	Down        bool // its API server is not ready
	Interrupted bool // an earlier run began its turn
	Leads       bool // its etcd member is the leader
}

// Order returns the masters in the order of their turns. Those that are down or were interrupted
// go first, because no other may stop meanwhile. The leader goes last, so leadership moves once.
func Order(masters []inventory.Host, standing func(inventory.Host) Standing) []inventory.Host {
	rank := func(ih inventory.Host) int {
		switch s := standing(ih); {
		case s.Down:
			return 0
		case s.Interrupted:
			return 1
		case s.Leads:
			return 3
		}
		return 2
	}
	return slices.SortedStableFunc(slices.Values(masters), func(a, b inventory.Host) int { return cmp.Compare(rank(a), rank(b)) })
}

// Leads reports whether a master's etcd member is the leader.
func Leads(v quorum.Verdict, ih inventory.Host) bool {
	m, _ := v.Find(0, layout.PeerURL(ih))
	return m.Leader
}
