package quorum

import (
	"cmp"
	"fmt"
	"strings"
)

// AnyLearners in Want.Learners accepts any number of learners.
const AnyLearners = -1

// Want is what a gate waits for. Every gate also requires quorum, a stable leader and no ghosts.
type Want struct {
	What       string // "join cp-2: before"; for messages
	Voters     int    // exactly; 0: any number
	Learners   int    // exactly; AnyLearners
	AllHealthy bool   // every voter except those in Missing
	Hash       bool   // equal HashKV too
	HashUpTo   int64  // Hash leaves out larger databases, in bytes; 0: none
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

// Shortfall is the first requirement of a gate that a verdict does not meet.
type Shortfall struct {
	reason, run   string
	Definite      bool // waiting cannot help
	OnlyStability bool // all else holds, but the leader is too new
	decision      *Decision
}

// Check returns nil if the verdict satisfies w. It reports permanent problems first.
func (w Want) Check(v Verdict) *Shortfall {
	if v.State == Split {
		r := stateRefusal(v)
		return &Shortfall{reason: r.reason, run: r.run, Definite: true}
	}
	if d := w.definite(v); d != nil {
		return d
	}
	var op *Shortfall
	if w.Op != nil {
		if d := Project(v, *w.Op); !d.Allowed {
			op = &Shortfall{reason: d.Reason, run: d.Run, Definite: d.Definite, decision: &d}
			if d.Definite {
				return op
			}
		}
	}
	switch {
	case !v.State.HasQuorum():
		r := stateRefusal(v)
		return &Shortfall{reason: r.reason, run: r.run, Definite: v.alarmed() > 0 && v.Voters-v.alarmed() < v.Quorum}
	case op != nil:
		return op
	case w.Voters > 0 && v.Voters < w.Voters:
		return &Shortfall{reason: fmt.Sprintf("%d voters, expected %d", v.Voters, w.Voters)}
	case w.Learners > v.Learners:
		return &Shortfall{reason: fmt.Sprintf("%d learners, expected %d", v.Learners, w.Learners)}
	case w.AllHealthy && v.Healthy+w.excused(v) < v.Voters:
		return &Shortfall{reason: fmt.Sprintf("%d of %d voters are healthy: %s", v.Healthy, v.Voters, v.unhealthyVoters()), run: arithmeticRemedy(v), Definite: v.alarmed() > 0}
	case v.StableFor.Duration() < ElectionTimeout:
		return &Shortfall{reason: fmt.Sprintf("leader and term stable for %s, need %s", ShortDuration(v.StableFor), ElectionTimeout), OnlyStability: true}
	}
	return nil
}

// excused counts the unhealthy voters that Missing lists.
func (w Want) excused(v Verdict) int {
	return len(v.only(func(m Member) bool { return m.Role == Voter && !m.Healthy && HasURL(w.Missing, m.PeerURL) }))
}

// definite finds members that will not go away by themselves. Without quorum
// the list may be stale, and nothing is definite.
func (w Want) definite(v Verdict) *Shortfall {
	if !v.State.HasQuorum() {
		return nil
	}
	targeted := func(m Member) bool { return w.Op != nil && targets(*w.Op, m) }
	for _, m := range v.Members {
		if m.Ghost && m.Role != NoRole && !targeted(m) {
			return &Shortfall{Definite: true, run: removeCommand(v, m),
				reason: fmt.Sprintf("ghost %s: %s", m.Role, m.GhostText())}
		}
	}
	for _, m := range v.Members {
		if w.AllHealthy && m.Role == Voter && m.State == MemberForeign && !targeted(m) {
			return &Shortfall{Definite: true, reason: fmt.Sprintf("%s is foreign: %s", m.Name, m.Why),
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
		return &Shortfall{Definite: true, run: removeCommand(v, one),
			reason: fmt.Sprintf("%d learners, expected %d: %s", learners, w.Learners, strings.Join(names, ", "))}
	}
	if w.Voters > 0 && v.Voters > w.Voters {
		return &Shortfall{Definite: true, run: seeStatus, reason: fmt.Sprintf("%d voters, expected %d", v.Voters, w.Voters)}
	}
	return nil
}

// Text is the reason, or "" for a nil shortfall.
func (m *Shortfall) Text() string {
	if m == nil {
		return ""
	}
	return m.reason
}

// Err is the gate's *Error. cause is what ended the wait, if anything did.
func (m *Shortfall) Err(w Want, v Verdict, cause error) error {
	e := &Error{What: cmp.Or(w.What, "quorum"), Reason: m.reason, Run: m.run, Verdict: v, Decision: m.decision, Err: cause}
	if w.What == "" && m.decision != nil {
		e.What = m.decision.Op.String()
	}
	return e
}
