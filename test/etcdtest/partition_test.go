package etcdtest

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// A partitioned leader reports itself as leader for a while. The gate must wait until the
// others have had a leader for longer than an election takes. It must reject operations that
// need the partitioned member.
func TestFault7LeaderIsCutOff(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m := c.Connect()
	before := c.Ready(m)
	old := c.Member(before.LeaderName)
	c.Cut(t, old)
	began := time.Now()
	v, err := m.Gate(bg, quorum.Want{What: "after the cut"}, 30*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("gate passed %s after the cut: leader %s at term %d (was %s at %d), stable for %s",
		time.Since(began).Round(time.Millisecond), v.LeaderName, v.Term, before.LeaderName, before.Term, v.StableFor)
	if v.LeaderID == before.LeaderID || v.Term <= before.Term || v.StableFor.Duration() < quorum.ElectionTimeout {
		t.Errorf("leader %s at term %d, stable for %s", v.LeaderName, v.Term, v.StableFor)
	}
	if r := row(t, v, old.Name); r.Healthy || v.State != quorum.Degraded || v.Healthy != 2 {
		t.Errorf("%s, %s; %s is %s", v.State, v.Numbers, old.Name, r.State)
	}
	for _, h := range c.Members {
		op := quorum.Operation{Kind: quorum.OpRestart, Host: h.Name, PeerURL: h.PeerURL}
		if d := quorum.Project(v, op); d.Allowed != (h == old) {
			t.Errorf("%s: allowed %t: %s", op, d.Allowed, d.Reason)
		}
	}
	remove := quorum.Operation{Kind: quorum.OpRemoveDead, ID: before.LeaderID, Fenced: true}
	if d := quorum.Project(v, remove); d.Allowed || !strings.Contains(d.Reason, "does not prove it dead") {
		t.Errorf("removing the one cut off: allowed %t: %s", d.Allowed, d.Reason)
	}
	c.Mend(old)
	if now := c.Ready(m); now.Healthy != 3 || now.State != quorum.Pass {
		t.Errorf("mended: %s %s", now.State, now.Numbers)
	}
}

// The leader moves although nothing is wrong: the next step waits until the new
// one has stayed for as long as an election takes.
func TestFault7GateWaitsForAStableTerm(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, WithLastingLeader())
	m := c.Connect()
	before := c.Ready(m)
	if err := m.MoveLeader(bg, 0, nil); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	v, err := m.Gate(bg, quorum.Want{AllHealthy: true}, 30*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if v.LeaderID == before.LeaderID || v.StableFor.Duration() < quorum.ElectionTimeout || time.Since(began) < quorum.ElectionTimeout {
		t.Errorf("leader %s (was %s), stable for %s, passed after %s", v.LeaderName, before.LeaderName, v.StableFor, time.Since(began))
	}
}

// Both followers are cut off: the old leader alone is the minority.
func TestFault7MinorityIsNotServed(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m := c.Connect()
	before := c.Ready(m)
	for _, h := range c.Members {
		c.Cut(t, h)
	}
	v := eventually(t, m, 20*time.Second, "nobody hears anybody: NO QUORUM", func(v quorum.Verdict) bool { return v.State == quorum.NoQuorum })
	if v.Healthy != 0 || v.Voters != 3 {
		t.Errorf("%s", v.Numbers)
	}
	for _, op := range []quorum.Operation{{Kind: quorum.OpRestart, ID: before.LeaderID}, {Kind: quorum.OpRemoveDead, ID: before.LeaderID, Fenced: true}, {Kind: quorum.OpSnapshot}} {
		op.Force = true
		if d := quorum.Project(v, op); d.Allowed {
			t.Errorf("%s is allowed without quorum", op)
		}
	}
}

func TestFault11TwoOfThreeLost(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	m := c.Connect()
	before := c.Ready(m)
	c.Member("cp-1").Stop()
	c.Member("cp-2").Stop()
	v := eventually(t, m, 10*time.Second, "two lost", func(v quorum.Verdict) bool { return v.State == quorum.NoQuorum })
	for _, op := range []quorum.Operation{
		{Kind: quorum.OpRemoveDead, Host: "cp-1", PeerURL: c.Member("cp-1").PeerURL, Fenced: true, Force: true},
		{Kind: quorum.OpAddLearner, Host: "cp-4", PeerURL: "https://127.0.0.1:1", HostEmpty: true, Force: true},
		{Kind: quorum.OpRestart, Host: "cp-3", PeerURL: c.Member("cp-3").PeerURL, Force: true},
	} {
		_, err := m.Do(bg, op, quorum.Want{}, time.Second)
		var q *quorum.Error
		if !errors.As(err, &q) || q.Verdict.State != quorum.NoQuorum || !strings.Contains(err.Error(), "voters 3, quorum 2, healthy 0") {
			t.Errorf("%s: %v", op, err)
		}
	}
	after := m.Probe(bg, etcd.Options{ReadOnly: true})
	if len(after.Members) != len(before.Members) || after.Voters != 3 || after.ClusterID != v.ClusterID {
		t.Errorf("something was changed: %+v", after.Numbers)
	}
	snapshotOf(t, m, "cp-3", io.Discard)
	for _, name := range []string{"cp-1", "cp-2"} {
		if err := c.Member(name).Restart(); err != nil {
			t.Fatal(err)
		}
	}
	if now := c.Ready(m); now.State != quorum.Pass {
		t.Errorf("all back: %s", now.State)
	}
}

// The member receives from the leader but cannot send, so its quorum reads fail.
func TestFault28OneWayCut(t *testing.T) {
	t.Parallel()
	c := Start(t, 3, WithLastingLeader())
	m := c.Connect()
	before := c.Ready(m)
	follower := c.Member("cp-1")
	if before.LeaderName == follower.Name {
		follower = c.Member("cp-2")
	}
	follower.Mute()
	v := eventually(t, m, 15*time.Second, "a mute follower", func(v quorum.Verdict) bool {
		return v.State == quorum.Degraded && !row(t, v, follower.Name).Healthy
	})
	r := row(t, v, follower.Name)
	t.Logf("%s: %s %s", r.Name, r.State, r.Why)
	if v.Healthy != 2 || r.State == quorum.MemberDead || r.State == quorum.MemberHealthy {
		t.Errorf("%s; %s is %s", v.Numbers, r.Name, r.State)
	}
	restart := quorum.Operation{Kind: quorum.OpRestart, PeerURL: c.Member(before.LeaderName).PeerURL}
	if _, err := m.Gate(bg, quorum.Want{Op: &restart}, 3*time.Second); err == nil {
		t.Error("a restart of the leader is allowed beside a mute follower")
	}
	follower.Unmute()
	if now := c.Ready(m); now.State != quorum.Pass {
		t.Errorf("heard again: %s", now.State)
	}
}

// Three in ten packets between us and the members are lost. The gate may take
// longer, but what it passes is true, and a member that dies is still found.
func TestFault28ThirtyPercentLoss(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	c.Net.Lose(0.3)
	m := c.Connect()
	began := time.Now()
	v := c.Ready(m)
	t.Logf("gate with 30 %% loss: %s, %s", time.Since(began).Round(time.Millisecond), v.State)
	if v.Healthy != 3 || v.State != quorum.Pass {
		t.Errorf("%s %s", v.State, v.Numbers)
	}
	c.Member("cp-2").Stop()
	v = eventually(t, m, 20*time.Second, "one dies", func(v quorum.Verdict) bool { return v.State == quorum.Degraded })
	if r := row(t, v, "cp-2"); r.Healthy {
		t.Errorf("cp-2 is %s", r.State)
	}
	ctx, cancel := context.WithTimeout(bg, 4*time.Second)
	defer cancel()
	if _, err := m.Gate(ctx, quorum.Want{AllHealthy: true}, 4*time.Second); err == nil {
		t.Error("a gate for all voters passed with one dead")
	}
}
