package etcdtest

import (
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/types"
)

// Cut partitions a member from its peers in both directions. Clients still reach it.
func (c *Cluster) Cut(t testing.TB, m *Member) {
	t.Helper()
	c.eachOther(m, func(a, b *Member) { a.etcd.Server.CutPeer(types.ID(b.ID())) })
}

// Mend undoes Cut.
func (c *Cluster) Mend(m *Member) {
	c.eachOther(m, func(a, b *Member) { a.etcd.Server.MendPeer(types.ID(b.ID())) })
}

// eachOther calls f for the member and each of the others, in both orders.
func (c *Cluster) eachOther(m *Member, f func(a, b *Member)) {
	for _, o := range c.Members {
		if o != m && o.etcd != nil {
			f(m, o)
			f(o, m)
		}
	}
}

// Mute drops the member's outgoing raft messages.
func (m *Member) Mute() { m.etcd.Server.PauseSending() }

// Unmute undoes Mute.
func (m *Member) Unmute() { m.etcd.Server.ResumeSending() }
