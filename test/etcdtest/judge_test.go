package etcdtest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/helper/stopwatch"
)

// Like status, this judges the cluster over fresh connections. The verdict must be correct and
// on time, whichever members do not answer.
func TestJudgeIsRightAndInTime(t *testing.T) {
	t.Parallel()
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
			for try := 1; ; try++ {
				c := Start(t, 3)
				leader := c.Member(c.Ready(c.Connect()).LeaderName)
				others := slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return m == leader })
				row.fault(c, leader, others[0], others[1])
				if !strings.HasSuffix(row.name, "just now") {
					awaitElection(t, c)
				}
				v, stalled := judge(t, c)
				hit := slices.DeleteFunc(slices.Clone(v.Members), func(m quorum.Member) bool { return m.State != row.is })
				if v.State == row.state && len(hit) == row.hit {
					return
				}
				// The product's deadlines pass during a stall, and a member that is late then is rightly called hung.
				if stalled <= verdictMargin || try == 5 {
					t.Fatalf("%s (%v), %d are %s; want %s, %d; stalls of %s\n%+v", v.State, v.Reasons, len(hit), row.is, row.state, row.hit, stalled, v.Members)
				}
				t.Logf("try %d proves nothing: %s (%v) after stalls of %s", try, v.State, v.Reasons, stalled)
				for _, m := range c.Members {
					m.Stop()
				}
			}
		})
	}
}

const (
	verdictBudget = 4200 * time.Millisecond
	verdictMargin = 300 * time.Millisecond
)

// judge fails the test if the verdict is late.
func judge(t *testing.T, c *Cluster) (v quorum.Verdict, stalled time.Duration) {
	t.Helper()
	stalled = stopwatch.Stalls(func() {
		stopwatch.Within(t, verdictBudget+verdictMargin, "the verdict", func() {
			ctx, cancel := context.WithTimeout(bg, verdictBudget)
			defer cancel()
			v = c.Connect().ProbeSettled(ctx, etcd.Options{ReadOnly: true, Disk: true, Inputs: true})
		})
	})
	return v, stalled
}

// awaitElection waits until the running members follow one of them, or nobody if they are no majority.
// It asks the servers themselves, and not the code under test.
func awaitElection(t *testing.T, c *Cluster) {
	t.Helper()
	running := slices.DeleteFunc(slices.Clone(c.Members), func(m *Member) bool { return m.etcd == nil })
	allFollow := func(id quorum.MemberID) bool {
		return !slices.ContainsFunc(running, func(m *Member) bool { return quorum.MemberID(m.etcd.Server.Leader()) != id })
	}
	settled := func() bool {
		if len(running) <= len(c.Members)/2 {
			return allFollow(0)
		}
		return slices.ContainsFunc(running, func(m *Member) bool { return allFollow(m.ID()) })
	}
	for began := time.Now(); !settled(); time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("the election does not end")
		}
	}
}
