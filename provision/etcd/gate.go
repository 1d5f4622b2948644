package etcd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"
)

// AnyLearners in Want.Learners accepts any number of learners.
const AnyLearners = -1

const gatePoll = 500 * time.Millisecond

// Want is what a gate waits for. Every gate also requires quorum, a stable leader and no ghosts.
type Want struct {
	What       string // "join cp-2: before"; for messages
	Voters     int    // exactly; 0: any number
	Learners   int    // exactly; AnyLearners
	AllHealthy bool   // every voter except those in Missing
	Hash       bool   // equal HashKV too
	NoSpace    bool   // ignore NOSPACE alarms and skip the write probe
	// Missing are the peer URLs of voters known to be down. They still count towards the quorum size.
	Missing []string
	// Seen is an optional earlier verdict. If it satisfies the gate, no probe is made. Pass
	// one only if nothing has changed since.
	Seen *Verdict
	// Op is projected after each probe. The gate passes only if it is allowed.
	Op *Operation
	// Watch receives each verdict and what is still missing ("" on success).
	Watch func(v Verdict, missing string)
}

// Gate probes until w holds, and returns the last verdict. It fails with *QuorumError when
// budget expires, or at once if waiting cannot help: a ghost, a stray learner, SPLIT, an
// alarm, or an operation that recovery would not allow. On a healthy cluster it takes one
// election timeout, or one probe if recent samples exist.
func (m *Members) Gate(ctx context.Context, w Want, budget time.Duration) (Verdict, error) {
	if w.Seen != nil && w.check(*w.Seen) == nil {
		return *w.Seen, nil
	}
	whole := ctx
	ctx, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	var last Verdict
	var miss *shortfall
	for {
		v := m.Look(ctx, Options{Hash: w.Hash, NoSpace: w.NoSpace})
		if !cutShort(ctx) || miss == nil {
			last, miss = v, w.check(v)
		}
		if w.Watch != nil {
			w.Watch(last, miss.text())
		}
		switch {
		case miss == nil:
			return last, nil
		case miss.definite:
			return last, miss.err(w, last, nil)
		}
		wait := gatePoll
		if left := ElectionTimeout - last.StableFor.Duration(); miss.onlyStability && left > 0 {
			wait = left
		}
		if err := pause(ctx, wait); err != nil {
			if whole.Err() != nil {
				return last, miss.err(w, last, whole.Err())
			}
			return last, miss.err(w, last, fmt.Errorf("not within %s: %w", shortDuration(budget), err))
		}
	}
}

// cutShort reports whether the deadline may have truncated the last probe, which then
// proves nothing.
func cutShort(ctx context.Context) bool {
	deadline, bounded := ctx.Deadline()
	return ctx.Err() != nil || bounded && time.Until(deadline) < lastStatus
}

// shortfall is the first requirement of a gate that a verdict does not meet.
type shortfall struct {
	reason, run   string
	definite      bool // waiting cannot help
	onlyStability bool // all else holds, but the leader is too new
	decision      *Decision
}

// text is the reason, or "" for a nil shortfall.
func (m *shortfall) text() string {
	if m == nil {
		return ""
	}
	return m.reason
}

// err is the gate's *QuorumError. cause is what ended the wait, if anything did.
func (m *shortfall) err(w Want, v Verdict, cause error) error {
	e := &QuorumError{What: cmp.Or(w.What, "quorum"), Reason: m.reason, Run: m.run, Verdict: v, Decision: m.decision, Err: cause}
	if w.What == "" && m.decision != nil {
		e.What = m.decision.Op.String()
	}
	return e
}

// check returns nil if the verdict satisfies w. It reports permanent problems first.
func (w Want) check(v Verdict) *shortfall {
	if v.State == Split {
		r := byState(v)
		return &shortfall{reason: r.reason, run: r.run, definite: true}
	}
	if d := w.definite(v); d != nil {
		return d
	}
	var op *shortfall
	if w.Op != nil {
		if d := Project(v, *w.Op); !d.Allowed {
			op = &shortfall{reason: d.Reason, run: d.Run, definite: d.Definite, decision: &d}
			if d.Definite {
				return op
			}
		}
	}
	switch {
	case !v.State.HasQuorum():
		r := byState(v)
		return &shortfall{reason: r.reason, run: r.run, definite: v.alarmed() > 0 && v.Voters-v.alarmed() < v.Quorum}
	case op != nil:
		return op
	case w.Voters > 0 && v.Voters < w.Voters:
		return &shortfall{reason: fmt.Sprintf("%d voters, expected %d", v.Voters, w.Voters)}
	case w.Learners > v.Learners:
		return &shortfall{reason: fmt.Sprintf("%d learners, expected %d", v.Learners, w.Learners)}
	case w.AllHealthy && v.Healthy+w.excused(v) < v.Voters:
		return &shortfall{reason: fmt.Sprintf("%d of %d voters are healthy: %s", v.Healthy, v.Voters, v.sick()), run: arithmeticRemedy(v), definite: v.alarmed() > 0}
	case v.StableFor.Duration() < ElectionTimeout:
		return &shortfall{reason: fmt.Sprintf("leader and term stable for %s, need %s", shortDuration(v.StableFor), ElectionTimeout), onlyStability: true}
	}
	return nil
}

// excused counts the unhealthy voters that Missing lists.
func (w Want) excused(v Verdict) int {
	return len(v.only(func(m Member) bool { return m.Role == Voter && !m.Healthy && hasURL(w.Missing, m.PeerURL) }))
}

// definite finds members that will not go away by themselves. Without quorum
// the list may be stale, and nothing is definite.
func (w Want) definite(v Verdict) *shortfall {
	if !v.State.HasQuorum() {
		return nil
	}
	targeted := func(m Member) bool { return w.Op != nil && targets(*w.Op, m) }
	for _, m := range v.Members {
		if m.Ghost && m.Role != NoRole && !targeted(m) {
			return &shortfall{definite: true, run: removeCommand(v, m),
				reason: fmt.Sprintf("ghost %s: member %s at %s is on no host of the inventory", m.Role, m.ID, m.PeerURL)}
		}
	}
	for _, m := range v.Members {
		if w.AllHealthy && m.Role == Voter && m.State == MemberForeign && !targeted(m) {
			return &shortfall{definite: true, reason: fmt.Sprintf("%s is foreign: %s", m.Name, m.Why),
				run: fmt.Sprintf("ha-install replace INVENTORY %s, which moves its data aside and rejoins it", m.Name)}
		}
	}
	learners, names := 0, []string{}
	var one Member
	for _, m := range v.Members {
		if m.Role == Learner && !targeted(m) {
			learners, one = learners+1, m
			names = append(names, fmt.Sprintf("%s (member %s)", m.Name, m.ID))
		}
	}
	if w.Learners >= 0 && learners > w.Learners {
		return &shortfall{definite: true, run: removeCommand(v, one),
			reason: fmt.Sprintf("%d learners, expected %d: %s", learners, w.Learners, strings.Join(names, ", "))}
	}
	if w.Voters > 0 && v.Voters > w.Voters {
		return &shortfall{definite: true, run: seeStatus, reason: fmt.Sprintf("%d voters, expected %d", v.Voters, w.Voters)}
	}
	return nil
}
