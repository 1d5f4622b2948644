package etcdtest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/version"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// TestGrowToThree is what apply does: one member at a time, learner first,
// under the gate.
func TestGrowToThree(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	for n, name := range []string{"cp-2", "cp-3"} {
		h := c.Add(name)
		m := c.Connect()
		ctx, cancel := context.WithTimeout(bg, 30*time.Second)
		defer cancel()
		began := time.Now()
		add := quorum.Operation{Kind: quorum.OpAddLearner, Host: name, PeerURL: h.PeerURL, HostEmpty: true}
		if _, err := m.Do(ctx, add, quorum.Want{Voters: n + 1, AllHealthy: true}, 30*time.Second); err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: added after %s", name, time.Since(began))
		l, err := m.AddLearner(ctx, h.PeerURL, name)
		if err != nil || !l.Learner {
			t.Fatalf("adding again is not success: %v %v", l, err)
		}
		if _, err := m.Gate(ctx, quorum.Want{Voters: n + 1}, 20*time.Second); err == nil {
			t.Fatal("the gate passed a learner")
		}
		v := m.Probe(ctx, etcd.Options{})
		if r := row(t, v, name); r.State != quorum.MemberUnnamed || v.Voters != n+1 || v.Learners != 1 {
			t.Errorf("listed, not started: %+v", r)
		}
		if err := h.Join(listOf(t, m)); err != nil {
			t.Fatal(err)
		}
		promote := quorum.Operation{Kind: quorum.OpPromote, PeerURL: h.PeerURL}
		if _, err := m.Do(ctx, promote, quorum.Want{Voters: n + 1, Learners: quorum.AnyLearners}, 20*time.Second); err != nil {
			t.Fatal(err)
		}
		if err := m.Promote(ctx, l.ID); err != nil {
			t.Errorf("promoting a voter is not success: %v", err)
		}
		if _, err := m.Gate(ctx, quorum.Want{Voters: n + 2, AllHealthy: true, Hash: true}, 20*time.Second); err != nil {
			t.Fatal(err)
		}
		t.Logf("%s: voter after %s", name, time.Since(began))
	}
}

func listOf(t *testing.T, m *etcd.Members) []quorum.Listed {
	t.Helper()
	for range 50 {
		for _, v := range m.Observe(bg, etcd.Options{ReadOnly: true}).Views {
			if v.Agreed != nil {
				return v.Agreed
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("no member list")
	return nil
}

func TestFault9GhostVoterIsRefusedAtOnceAndRemovedByID(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	all := c.Connect()
	c.Ready(all)
	ghost := c.Member("cp-3")
	id := ghost.ID()
	m := etcd.NewMembers([]etcd.Target{c.Target(c.Member("cp-1")), c.Target(c.Member("cp-2"))}, nil)
	defer m.Close()
	q := refusedWithin(t, 10*time.Second, m, quorum.Want{})
	t.Logf("\n%v", q)
	v := q.Verdict
	if r, _ := v.Find(id, ""); !r.Ghost || !r.Healthy || v.Voters != 3 || v.Healthy != 3 {
		t.Errorf("a live ghost: %+v, %s", r, v.Numbers)
	}
	op := quorum.Operation{Kind: quorum.OpRemoveLive, ID: id}
	if _, err := m.Do(bg, op, quorum.Want{}, 20*time.Second); err != nil {
		t.Fatal(err)
	}
	ghost.Stop()
	if err := m.Remove(bg, id); err != nil {
		t.Errorf("removing again is not success: %v", err)
	}
	if _, err := m.Gate(bg, quorum.Want{Voters: 2, AllHealthy: true}, 20*time.Second); err != nil {
		t.Error(err)
	}
}

// A run that has lost its lock may read but not change anything.
func TestChangesRequireTheLock(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, WithLastingLeader())
	c.Ready(c.Connect())
	lost := errors.New("the lock is another's")
	m := etcd.NewMembers(c.Targets(), func(context.Context) error { return lost })
	defer m.Close()
	v, err := m.Gate(bg, quorum.Want{Voters: 3, AllHealthy: true}, time.Minute)
	if err != nil {
		t.Fatalf("looking is free: %v", err)
	}
	ctx, cancel := context.WithTimeout(bg, 10*time.Second)
	defer cancel()
	_, adding := m.AddLearner(ctx, "https://127.0.0.9:2380", "cp-9")
	for what, err := range map[string]error{"add": adding, "remove": m.Remove(ctx, c.Member("cp-2").ID()), "move the leader": m.MoveLeader(ctx, 0, nil)} {
		if !errors.Is(err, lost) || ctx.Err() != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	if after, err := m.Gate(bg, quorum.Want{Voters: 3, AllHealthy: true}, time.Minute); err != nil || after.LeaderID != v.LeaderID {
		t.Errorf("something was changed: %v", err)
	}
}

func TestLeaderIsMovedAndRemoved(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, WithLastingLeader())
	m := c.Connect()
	v := c.Ready(m)
	for range 2 {
		before := v.LeaderID
		began := time.Now()
		if err := m.MoveLeader(bg, 0, nil); err != nil {
			t.Fatal(err)
		}
		t.Logf("leader moved in %s", time.Since(began))
		if v = c.Ready(m); v.LeaderID == before {
			t.Error("the leader is the same")
		}
	}
	op := quorum.Operation{Kind: quorum.OpRemoveLive, ID: v.LeaderID}
	if _, err := m.Do(bg, op, quorum.Want{}, 20*time.Second); err != nil {
		t.Fatal(err)
	}
	for _, h := range c.Members {
		if h.ID() == v.LeaderID {
			h.Stop()
			break
		}
	}
	eventually(t, m, 10*time.Second, "two voters", func(v quorum.Verdict) bool { return v.Voters == 2 && v.Healthy == 2 })
}

func TestSnapshotOfARealMember(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m := c.Connect()
	v := c.Ready(m)
	c.put(t, "/registry/a", "b")
	sources, err := quorum.SnapshotSources(v)
	if err != nil || len(sources) != 3 || !sources[2].Leader {
		t.Fatalf("%v: %+v", err, sources)
	}
	var b bytes.Buffer
	info := snapshotOf(t, m, sources[0].Host, &b)
	if info.Size != int64(b.Len()) {
		t.Errorf("%+v", info)
	}
	if _, err := etcd.VerifySnapshot(io.LimitReader(&b, info.Size/2)); !errors.Is(err, etcd.ErrCorruptSnapshot) {
		t.Errorf("half a snapshot: %v", err)
	}
	// Without quorum a snapshot still works.
	c.Member("cp-2").Stop()
	c.Member("cp-3").Stop()
	snapshotOf(t, m, "cp-1", io.Discard)
}

// A probe drops the connection to a member that does not answer, as Forget does.
func TestLongCallsOutliveADroppedConnection(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	c.Ready(m)
	c.put(t, "/registry/a", strings.Repeat("b", 1<<20))
	drop := func() {
		time.Sleep(time.Second) // the call is under way by then, or else the test proves less
		m.Forget("cp-1")
		time.Sleep(200 * time.Millisecond)
	}

	release, ended := c.Member("cp-1").Prolong(), make(chan error, 1)
	go func() { ended <- m.Defragment(bg, "cp-1") }()
	drop()
	if err := errors.Join(release(), <-ended); err != nil {
		t.Errorf("the defragmentation: %v", err)
	}

	s, err := m.Snapshot(bg, "cp-1")
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	drop()
	if _, err := etcd.VerifySnapshot(s); err != nil {
		t.Errorf("the snapshot: %v", err)
	}
}

// snapshotOf takes one from a member, and checks it.
func snapshotOf(t *testing.T, m *etcd.Members, host string, w io.Writer) etcd.SnapshotInfo {
	t.Helper()
	s, err := m.Snapshot(bg, host)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	info, err := etcd.VerifySnapshot(io.TeeReader(s, w))
	if err != nil || s.Host != host || s.Version != version.Version || s.Size <= 0 || s.Cluster == 0 {
		t.Errorf("%+v: %v", s, err)
	}
	return info
}

// The gate adds no member until both lost ones are removed. Two then join, one at a time. The fault
// tolerance must be correct at every stage.
func TestTwoOfFiveLost(t *testing.T) {
	t.Parallel()
	c := Start(t, 5)
	m := c.Connect()
	c.Ready(m)
	c.put(t, "/registry/a", "b")
	dead, ids := []string{"cp-1", "cp-4"}, map[string]quorum.MemberID{}
	for _, name := range dead {
		ids[name] = c.Member(name).ID()
		c.Member(name).Stop()
	}
	numbers := func(want string) {
		t.Helper()
		eventually(t, m, 20*time.Second, want, func(v quorum.Verdict) bool { return v.State.HasQuorum() && v.Numbers.String() == want })
	}
	newcomer := c.Add("cp-6")
	living := []etcd.Target{c.Target(c.Member("cp-2")), c.Target(c.Member("cp-3")), c.Target(c.Member("cp-5"))}
	noneYet := func(etcdRefuses bool) {
		t.Helper()
		add := quorum.Operation{Kind: quorum.OpAddLearner, Host: newcomer.Name, PeerURL: newcomer.PeerURL, HostEmpty: true}
		if d := quorum.Project(m.Probe(bg, etcd.Options{}), add); d.Allowed {
			t.Errorf("the gate would add a learner: %s", d.Reason)
		}
		for try := 1; etcdRefuses; try++ { // on a busy machine the member list alone may take as long
			ctx, cancel := context.WithTimeout(bg, 3*time.Second)
			_, err := m.AddLearner(ctx, newcomer.PeerURL, newcomer.Name)
			cancel()
			if err != nil && strings.Contains(err.Error(), "unhealthy") {
				return
			}
			if err == nil || try == 5 {
				t.Fatalf("etcd adds a learner while a voter is away: %v", err)
			}
		}
	}
	numbers("voters 5  quorum 3  healthy 3  can lose 0")
	for i, after := range []string{"voters 4  quorum 3  healthy 3  can lose 0", "voters 3  quorum 2  healthy 3  can lose 1"} {
		noneYet(i == 0) // etcd 3.7 itself accepts once the living would be a quorum with one more member
		id := ids[dead[i]]
		op := quorum.Operation{Kind: quorum.OpRemoveDead, ID: id, Fenced: true}
		if d := quorum.Project(m.Probe(bg, etcd.Options{}), op); d.Allowed || !strings.Contains(d.Reason, "the minimum is 2m0s") || d.After.String() != after {
			t.Errorf("before it is proven dead: allowed %t, %s; after %s", d.Allowed, d.Reason, d.After)
		}
		op.Kind = quorum.OpRemoveLive // same arithmetic, without the two-minute wait
		if _, err := m.Do(bg, op, quorum.Want{}, 20*time.Second); err != nil {
			t.Fatal(err)
		}
		numbers(after)
	}
	for n, h := range []*Member{newcomer, c.Add("cp-7")} {
		living = append(living, c.Target(h))
		m := etcd.NewMembers(living, nil)
		defer m.Close()
		add := quorum.Operation{Kind: quorum.OpAddLearner, Host: h.Name, PeerURL: h.PeerURL, HostEmpty: true}
		if _, err := m.Do(bg, add, quorum.Want{Voters: 3 + n, AllHealthy: true}, 30*time.Second); err != nil {
			t.Fatal(err)
		}
		if err := h.Join(listOf(t, m)); err != nil {
			t.Fatal(err)
		}
		promote := quorum.Operation{Kind: quorum.OpPromote, PeerURL: h.PeerURL}
		if _, err := m.Do(bg, promote, quorum.Want{Learners: quorum.AnyLearners}, 30*time.Second); err != nil {
			t.Fatal(err)
		}
	}
	all := etcd.NewMembers(living, nil)
	defer all.Close()
	if v, err := all.Gate(bg, quorum.Want{Voters: 5, AllHealthy: true, Hash: true}, 30*time.Second); err != nil || v.CanLose != 2 {
		t.Errorf("in the end: %s, %v", v.Numbers, err)
	}
}
