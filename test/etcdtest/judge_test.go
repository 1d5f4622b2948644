package etcdtest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/test/stopwatch"
)

// Like status, this judges the cluster over fresh connections. The verdict must be correct and
// on time, whichever members do not answer.
func TestJudgeIsRightAndInTime(t *testing.T) {
	t.Parallel()
	const budget = 4200 * time.Millisecond
	for _, row := range []struct {
		name  string
		fault func(c *Cluster, leader, second, third *Member)
		state quorum.State
		is    quorum.MemberState // of the affected members
		hit   int
	}{
		{"all is well", func(*Cluster, *Member, *Member, *Member) {}, quorum.Pass, "", 0},
		{"a follower is off", func(c *Cluster, _, second, _ *Member) { c.PowerOff(second) }, quorum.Degraded, quorum.MemberDead, 1},
		{"the leader is off", func(c *Cluster, leader, _, _ *Member) { c.PowerOff(leader) }, quorum.Degraded, quorum.MemberDead, 1},
		{"a follower hangs", func(c *Cluster, _, second, _ *Member) { c.Net.Freeze(second) }, quorum.Degraded, quorum.MemberHung, 1},
		{"the followers are off", func(c *Cluster, _, second, third *Member) { c.PowerOff(second); c.PowerOff(third) }, quorum.NoQuorum, quorum.MemberDead, 2},
		{"two are off, the leader among them", func(c *Cluster, leader, second, _ *Member) { c.PowerOff(leader); c.PowerOff(second) }, quorum.NoQuorum, quorum.MemberDead, 2},
		{"two are off, the leader among them, just now", func(c *Cluster, leader, second, _ *Member) { c.PowerOff(leader); c.PowerOff(second) }, quorum.NoQuorum, quorum.MemberDead, 2},
		{"all are off", func(c *Cluster, leader, second, third *Member) {
			c.PowerOff(leader)
			c.PowerOff(second)
			c.PowerOff(third)
		}, quorum.Unknown, quorum.MemberUnreachable, 3},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			stopwatch.WithinAfter(t, budget+300*time.Millisecond, "the verdict", func() func() {
				c := Start(t, 3)
				leader := c.Member(c.Ready(c.Connect()).LeaderName)
				others := slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return m == leader })
				row.fault(c, leader, others[0], others[1])
				if !strings.HasSuffix(row.name, "just now") {
					time.Sleep(3 * time.Second) // long enough for an election
				}
				return func() {
					ctx, cancel := context.WithTimeout(bg, budget)
					defer cancel()
					v := c.Connect().ProbeSettled(ctx, etcd.Options{ReadOnly: true, Disk: true, Inputs: true})
					hit := slices.DeleteFunc(slices.Clone(v.Members), func(m quorum.Member) bool { return m.State != row.is })
					if v.State != row.state || len(hit) != row.hit {
						t.Errorf("%s (%v), %d are %s; want %s, %d\n%+v", v.State, v.Reasons, len(hit), row.is, row.state, row.hit, v.Members)
					}
				}
			})
		})
	}
}
