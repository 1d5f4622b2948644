package etcdtest

import (
	"context"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/helper/stopwatch"
)

// The leader is killed at several points of a membership change, so the request's outcome is
// unknown. The change must list the members again. It either succeeds exactly once, or fails
// without effect.
func TestFault21LeaderDiesDuringAChange(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]inFlight{"add": {prepare: nothing, change: add, done: listed},
		"remove": {prepare: addFirst, change: remove, done: notListed}, "promote": {prepare: joinFirst, change: promote, done: voter}} {
		for _, after := range []time.Duration{0, 3 * time.Millisecond} {
			t.Run(name+" after "+after.String(), func(t *testing.T) {
				t.Parallel()
				change.run(t, after)
			})
		}
	}
}

// inFlight is a change of one newcomer's membership.
type inFlight struct {
	prepare func(*testing.T, *Cluster, *etcd.Members, *Member) quorum.MemberID
	change  func(context.Context, *etcd.Members, *Member, quorum.MemberID) error
	done    func([]quorum.Listed, *Member) bool
}

func (f inFlight) run(t *testing.T, after time.Duration) {
	c := Start(t, 3)
	c.Ready(c.Connect())
	time.Sleep(5 * time.Second) // etcd refuses an add until all voters have been connected for 5 s
	newcomer := c.Add("cp-4")
	m := c.Connect()
	id := f.prepare(t, c, m, newcomer)
	v := c.Ready(m)
	killed := make(chan struct{})
	go func() {
		defer close(killed)
		time.Sleep(after)
		c.Member(v.LeaderName).Stop()
	}()
	// With a voter dead etcd may refuse an add for ever; then it must be an
	// error, and the list must say so.
	ctx, cancel := stopwatch.WithTimeout(8 * time.Second)
	defer cancel()
	err := f.change(ctx, m, newcomer, id)
	<-killed
	list := listOf(t, m)
	t.Logf("%v; then listed: %v", err, list)
	if done := f.done(list, newcomer); done != (err == nil) {
		t.Errorf("done %t, error %v", done, err)
	}
	n := 0
	for _, l := range list {
		if l.PeerURLs[0] == newcomer.PeerURL {
			n++
		}
	}
	if n > 1 || len(list)-n != 3 {
		t.Errorf("%d times the newcomer, %d others", n, len(list)-n)
	}
	if err == nil {
		again, cancel := stopwatch.WithTimeout(10 * time.Second)
		defer cancel()
		if err := f.change(again, m, newcomer, id); err != nil {
			t.Errorf("repeating the change failed: %v", err)
		}
	}
}

func nothing(*testing.T, *Cluster, *etcd.Members, *Member) quorum.MemberID { return 0 }

func addFirst(t *testing.T, _ *Cluster, m *etcd.Members, h *Member) quorum.MemberID {
	t.Helper()
	ctx, cancel := stopwatch.WithTimeout(20 * time.Second)
	defer cancel()
	l, err := m.AddLearner(ctx, h.PeerURL, h.Name)
	if err != nil {
		t.Fatal(err)
	}
	return l.ID
}

// joinFirst brings a learner up until it has caught up.
func joinFirst(t *testing.T, c *Cluster, m *etcd.Members, h *Member) quorum.MemberID {
	t.Helper()
	id := addFirst(t, c, m, h)
	if err := h.Join(listOf(t, m)); err != nil {
		t.Fatal(err)
	}
	eventually(t, m, 30*time.Second, "the learner has caught up", func(v quorum.Verdict) bool { return row(t, v, h.Name).State == quorum.MemberLearner })
	return id
}

func add(ctx context.Context, m *etcd.Members, h *Member, _ quorum.MemberID) error {
	_, err := m.AddLearner(ctx, h.PeerURL, h.Name)
	return err
}

func remove(ctx context.Context, m *etcd.Members, _ *Member, id quorum.MemberID) error {
	return m.Remove(ctx, id)
}

func promote(ctx context.Context, m *etcd.Members, _ *Member, id quorum.MemberID) error {
	return m.Promote(ctx, id)
}

func find(list []quorum.Listed, h *Member) (quorum.Listed, bool) {
	for _, l := range list {
		if l.PeerURLs[0] == h.PeerURL {
			return l, true
		}
	}
	return quorum.Listed{}, false
}

func listed(list []quorum.Listed, h *Member) bool {
	_, ok := find(list, h)
	return ok
}

func notListed(list []quorum.Listed, h *Member) bool { return !listed(list, h) }

func voter(list []quorum.Listed, h *Member) bool {
	l, ok := find(list, h)
	return ok && !l.Learner
}
