package etcdtest

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/test/helper/stopwatch"
)

var bg = context.Background()

func row(t *testing.T, v quorum.Verdict, name string) quorum.Member {
	t.Helper()
	for _, m := range v.Members {
		if m.Name == name || m.Host == name {
			return m
		}
	}
	t.Fatalf("no row for %s in %v", name, v.Members)
	return quorum.Member{}
}

// eventually polls until ok accepts the verdict.
func eventually(t *testing.T, m *etcd.Members, within time.Duration, what string, ok func(quorum.Verdict) bool) (v quorum.Verdict) {
	t.Helper()
	began, stalled := time.Now(), time.Duration(0)
	for {
		stalled += stopwatch.Stalls(func() { v = m.Probe(bg, etcd.Options{}) })
		if ok(v) {
			t.Logf("%s: after %s", what, time.Since(began).Round(time.Millisecond))
			return v
		}
		if time.Since(began)-stalled > within {
			t.Fatalf("%s: not within %s; now %s %v %+v", what, within, v.State, v.Reasons, v.Members)
		}
		stalled += stopwatch.Stalls(func() { time.Sleep(100 * time.Millisecond) })
	}
}

// refusedWithin returns the refusal of a gate, which must not wait for its budget to run out.
func refusedWithin(t *testing.T, limit time.Duration, m *etcd.Members, w quorum.Want) (q *quorum.Error) {
	t.Helper()
	stopwatch.Within(t, limit, "the gate's refusal", func() {
		if _, err := m.Gate(bg, w, time.Minute); !errors.As(err, &q) || errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("want a refusal without waiting, got %v", err)
		}
	})
	return q
}

// Etcd is killed on one master, then on a second one: steps that would cost
// another vote are refused with the numbers.
func TestFault4EtcdKilled(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m := c.Connect()
	c.Ready(m)

	c.Member("cp-3").Stop()
	v := eventually(t, m, 10*time.Second, "one dead: DEGRADED", func(v quorum.Verdict) bool { return v.State == quorum.Degraded })
	if r := row(t, v, "cp-3"); r.State != quorum.MemberDead || r.Healthy || !strings.Contains(r.Why, "2379 refused from") || !strings.Contains(r.Why, "cp-3") {
		t.Errorf("cp-3: %+v", r)
	}
	restart := quorum.Operation{Kind: quorum.OpRestart, Host: "cp-2", PeerURL: c.Member("cp-2").PeerURL}
	_, err := m.Gate(bg, quorum.Want{Op: &restart}, 8*time.Second)
	var q *quorum.Error
	if !errors.As(err, &q) || !errors.Is(err, context.DeadlineExceeded) || q.Decision == nil || q.Decision.After.Healthy != 1 {
		t.Errorf("restarting a healthy one of two: %v", err)
	}
	t.Logf("\n%v", err)

	c.Member("cp-2").Stop()
	v = eventually(t, m, 10*time.Second, "two dead: NO QUORUM", func(v quorum.Verdict) bool { return v.State == quorum.NoQuorum })
	if v.Voters != 3 || v.Quorum != 2 || v.Proven {
		t.Errorf("%+v", v.Numbers)
	}
	stopwatch.Within(t, 4*time.Second, "a probe without quorum", func() { m.Probe(bg, etcd.Options{}) })
	if _, err := m.Gate(bg, quorum.Want{}, time.Second); !errors.As(err, &q) || q.Verdict.State != quorum.NoQuorum {
		t.Errorf("gate without quorum: %v", err)
	}
}

func TestFault23HungMemberIsFoundAndDelaysNobody(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m, hung := c.Connect(), c.Member("cp-2")
	found := func() {
		v := m.Probe(bg, etcd.Options{})
		if r := row(t, v, "cp-2"); r.State != quorum.MemberHung {
			t.Errorf("cp-2: %s %s", r.State, r.Why)
		}
		if v.State != quorum.Degraded || v.Healthy != 2 {
			t.Errorf("%s %s %v", v.State, v.Numbers, v.Reasons)
		}
	}
	stopwatch.WithinAfter(t, 7*time.Second, "a probe on an open connection", func() func() {
		c.Ready(m)
		c.Net.Freeze(hung)
		return found
	})
	stopwatch.Within(t, 7*time.Second, "a probe on a new connection", found)
	c.Net.Thaw(hung)
	eventually(t, m, 5*time.Second, "thawed", func(v quorum.Verdict) bool { return v.State == quorum.Pass })
}

// A hung leader does not report its index. A busy machine queries the followers in sequence,
// and writes in between must not make the first appear to lag.
func TestFault23FollowersOfAHungLeaderAreNotBehind(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, WithLastingLeader())
	m := c.Connect()
	leader := c.Ready(m).LeaderName
	late := c.Member("cp-3")
	if leader == late.Name {
		late = c.Member("cp-2")
	}
	c.Net.Freeze(c.Member(leader))
	c.Net.Freeze(late)
	m.Forget(late.Name) // query it only once it can answer
	var write sync.WaitGroup
	write.Go(func() {
		time.Sleep(300 * time.Millisecond) // the other follower has answered by now
		c.put(t, "/registry/between", "x")
		c.Net.Thaw(late)
	})
	v := m.Probe(bg, etcd.Options{})
	write.Wait()
	if v.State != quorum.Degraded || v.Healthy != 2 {
		t.Errorf("%s hangs: %s %s %v\n%+v", leader, v.State, v.Numbers, v.Reasons, v.Members)
	}
}

func TestSSHDownIsNotEtcdDown(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m := c.Connect()
	c.Ready(m)
	m.Forget("cp-3")
	c.Net.SSHDown("cp-3", true)
	v := m.Probe(bg, etcd.Options{})
	r := row(t, v, "cp-3")
	if v.State != quorum.Pass || !r.Healthy || r.Via == "" || !strings.Contains(r.Why, "ssh: ") {
		t.Errorf("%s, cp-3: %+v", v.State, r)
	}
	c.Member("cp-3").Stop() // now the host is off
	m.Forget(r.Via)
	v = eventually(t, m, 5*time.Second, "powered off", func(v quorum.Verdict) bool { return row(t, v, "cp-3").State == quorum.MemberDead })
	r = row(t, v, "cp-3")
	if !r.HostDown || !strings.Contains(r.Why, "ssh: ") || !strings.Contains(r.Why, "2379 refused from cp-1, cp-2") {
		t.Errorf("cp-3: %+v", r)
	}
	restart := quorum.Operation{Kind: quorum.OpRestart, PeerURL: c.Member("cp-2").PeerURL}
	_ = refusedWithin(t, 6*time.Second, m, quorum.Want{Op: &restart})

	for _, h := range c.Members {
		c.Net.SSHDown(h.Name, true)
		m.Forget(h.Name)
	}
	if v := m.Probe(bg, etcd.Options{}); v.State != quorum.Unknown || v.Voters != 3 {
		t.Errorf("nothing reachable: %s %s", v.State, v.Numbers)
	}
}

func TestForeignCertificateIsReported(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	stranger := newPKI(t)
	target := c.Target(c.Members[0])
	target.TLS = stranger.client
	stopwatch.Within(t, 4*time.Second, "the probe", func() {
		m := etcd.NewMembers([]etcd.Target{target}, nil)
		defer m.Close()
		v := m.Probe(bg, etcd.Options{})
		if r := row(t, v, "cp-1"); r.State != quorum.MemberUnverified || !strings.Contains(r.Why, "certificate") || v.State != quorum.Unknown {
			t.Errorf("%s, %s %s", v.State, r.State, r.Why)
		}
	})
}

func TestAnotherClusterOnAHostIsSplit(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	stranger := c.Add("cp-2")
	if err := stranger.StartAlone(); err != nil {
		t.Fatal(err)
	}
	if q := refusedWithin(t, 10*time.Second, c.Connect(), quorum.Want{}); q.Verdict.State != quorum.Split {
		t.Error(q)
	}
}

// A member returns with its data from before a restore. It must not join or serve, and must be
// distinguished from a hung member.
func TestFault12PreRestoreMemberIsForeign(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m := c.Connect()
	was := c.Ready(m).ClusterID
	before := c.Anew("restored")
	is := c.Ready(m).ClusterID
	if was == is {
		t.Fatalf("both are cluster %s", is)
	}
	old := c.Member("cp-3")
	old.Stop()
	eventually(t, m, 15*time.Second, "a leader without cp-3", func(v quorum.Verdict) bool { return v.State == quorum.Degraded && v.Healthy == 2 })
	old.Dir, before["cp-3"] = before["cp-3"], old.Dir
	if err := old.Restart(); err != nil {
		t.Fatal(err)
	}
	// On a busy machine a single probe may find the others slow, too.
	v := eventually(t, m, 15*time.Second, "foreign", func(v quorum.Verdict) bool {
		return row(t, v, "cp-3").State == quorum.MemberForeign && v.Healthy == 2
	})
	if r := row(t, v, "cp-3"); r.Healthy || !strings.Contains(r.Why, was.String()) {
		t.Errorf("cp-3: %+v", r)
	}
	if v.State != quorum.Degraded || v.ClusterID != is {
		t.Errorf("%s, %v, cluster %s: %v", v.State, v.Numbers, v.ClusterID, v.Reasons)
	}
	if q := refusedWithin(t, 20*time.Second, m, quorum.Want{AllHealthy: true}); !strings.Contains(q.Run, "replace INVENTORY cp-3") {
		t.Error(q)
	}
	// With the current data it rejoins, and all members agree.
	old.Stop()
	old.Dir = before["cp-3"]
	if err := old.Restart(); err != nil {
		t.Fatal(err)
	}
	if v := c.Ready(m); v.ClusterID != is {
		t.Errorf("cluster %s, want %s", v.ClusterID, is)
	}
}

func TestFault24NoSpaceAlarm(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, WithQuota(2<<20))
	m := c.Connect()
	c.Ready(m)
	c.fill(t)
	v := eventually(t, m, 5*time.Second, "NOSPACE", func(v quorum.Verdict) bool { return len(v.Alarms) > 0 })
	t.Logf("%s %v\n%v", v.State, v.Reasons, v.Warnings)
	if v.State == quorum.Pass || v.State == quorum.Split {
		t.Errorf("state %s", v.State)
	}
	for _, a := range v.Alarms {
		r, ok := v.Find(a.Member, "")
		if !ok || r.Healthy {
			t.Errorf("the alarm of %s is on %+v", a.Member, r)
		}
	}
	one := v.Alarms[0].Member
	bearer, _ := v.Find(one, "")
	for _, op := range []quorum.Operation{
		{Kind: quorum.OpRestart, PeerURL: c.Member("cp-2").PeerURL},
		{Kind: quorum.OpAddLearner, Host: "cp-4", PeerURL: "https://127.0.0.1:1", HostEmpty: true},
		{Kind: quorum.OpRemoveLive, PeerURL: c.Member("cp-3").PeerURL},
	} {
		err := quorum.Project(v, op).Err(v)
		if err == nil || !strings.Contains(err.Error(), "alarm") || !strings.Contains(err.Error(), "ha-install etcd alarms disarm") {
			t.Errorf("%s under an alarm: %v", op, err)
		}
	}
	if all := strings.Join(append(v.Warnings, v.Reasons...), "\n"); !strings.Contains(all, bearer.Name) || !strings.Contains(all, "NOSPACE alarm of member "+one.String()) {
		t.Errorf("%s (%s) is not named:\n%s", bearer.Name, one, all)
	}
	if err := quorum.Project(v, quorum.Operation{Kind: quorum.OpDefragment, PeerURL: bearer.PeerURL}).Err(v); err == nil || !strings.Contains(err.Error(), "ha-install etcd alarms disarm") {
		t.Errorf("defragmenting only the alarmed member: %v", err)
	}
	// The gates of the remedy tolerate the alarm and check everything else.
	despite := quorum.Want{AllHealthy: true, NoSpace: true, Op: &quorum.Operation{Kind: quorum.OpDefragment, PeerURL: bearer.PeerURL}}
	if now, err := m.Gate(bg, despite, 10*time.Second); err != nil || !strings.Contains(strings.Join(now.Warnings, "\n"), "no write is accepted") {
		t.Errorf("%v, warnings %q", err, now.Warnings)
	}
	if _, err := m.Gate(bg, quorum.Want{AllHealthy: true}, time.Second); err == nil {
		t.Error("a gate that does not know of the alarm passes")
	}
	c.freeSpace(t, m)
	if now := c.Ready(m); now.State != quorum.Pass || len(now.Alarms) != 0 {
		t.Errorf("after the remedy that was shown: %s, alarms %v", now.State, now.Alarms)
	}
}

func TestFault25DivergedData(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m := c.Connect()
	c.Ready(m)
	c.put(t, "/registry/a", "truth")
	if _, err := m.HashKVAll(bg); err != nil {
		t.Fatal(err)
	}
	c.tamper(t, c.Member("cp-2"), "truth", "lies!")
	eventually(t, m, 10*time.Second, "tampered member is back", func(v quorum.Verdict) bool { return v.State == quorum.Pass })
	ctx, cancel := stopwatch.WithTimeout(10 * time.Second)
	defer cancel()
	v, err := m.HashKVAll(ctx)
	if err == nil || v.State != quorum.Split || row(t, v, "cp-2").State != quorum.MemberDiverged || row(t, v, "cp-1").State != quorum.MemberHealthy {
		t.Fatalf("%s: %v", v.State, err)
	}
	t.Log(err)
	if text := err.Error(); !strings.Contains(text, "cp-2") || strings.Contains(text, "cp-1") || strings.Contains(text, "cp-3") {
		t.Errorf("want only the diverged member named: %s", text)
	}
	for _, d := range quorum.Projections(v) {
		d.Op.Force = true
		if forced := quorum.Project(v, d.Op); d.Allowed || forced.Allowed || !forced.Definite {
			t.Errorf("%s: allowed %t, forced %t, definite %t", d.Op, d.Allowed, forced.Allowed, forced.Definite)
		}
	}
	// A gate that compares data does not pass, and does not wait either.
	_ = refusedWithin(t, 20*time.Second, m, quorum.Want{Hash: true})
}
