package quorum

import (
	"cmp"
	"fmt"
	"strings"
)

// Error is a refusal, with every number that led to it. Its text is
// three lines: what, why, what to run.
type Error struct {
	What    string  // the operation or gate
	Reason  string  // why not
	Verdict Verdict // as last seen
	// Decision is nil when a gate without an operation refused.
	Decision *Decision
	Run      string
	// Err is the timeout or cancellation that ended the wait, if any.
	Err error
}

// Error implements error.
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: refused: %s", e.What, e.Reason)
	if e.Err != nil {
		fmt.Fprintf(&b, " (%v)", e.Err)
	}
	fmt.Fprintf(&b, "\nwhy: %s: %s", e.Verdict.State, compact(e.Verdict.Numbers))
	if sick := e.Verdict.unhealthyVoters(); sick != "" {
		fmt.Fprintf(&b, " (%s)", sick)
	}
	if e.Decision != nil && e.Decision.After != e.Decision.Before {
		fmt.Fprintf(&b, "; after it: %s", compact(e.Decision.After))
	}
	fmt.Fprintf(&b, "\nrun: %s", cmp.Or(e.Run, seeStatus))
	if e.Decision != nil && e.Decision.Overrulable && e.Decision.Op.Kind == OpRemoveLive {
		b.WriteString("; --force overrules this") // only the remove verb has that flag
	}
	return b.String()
}

// Unwrap returns what ended the wait.
func (e *Error) Unwrap() error { return e.Err }

// compact formats the numbers on one line.
func compact(n Numbers) string {
	s := fmt.Sprintf("voters %d, quorum %d, healthy %d, can lose %d", n.Voters, n.Quorum, n.Healthy, max(n.CanLose, 0))
	if n.Learners > 0 {
		s += fmt.Sprintf(", learners %d", n.Learners)
	}
	return s
}

// refused converts a refused decision to an error.
func refused(v Verdict, d Decision) *Error {
	return &Error{What: d.Op.String(), Reason: d.Reason, Verdict: v, Decision: &d, Run: d.Run}
}

// Err is nil for an allowed decision, else a *Error.
func (d Decision) Err(v Verdict) error {
	if d.Allowed {
		return nil
	}
	return refused(v, d)
}

// StateError refuses what with a *Error, unless quorum is proven.
func (v Verdict) StateError(what string) error {
	r := stateRefusal(v)
	if r == nil {
		return nil
	}
	return &Error{What: what, Reason: r.reason, Run: r.run, Verdict: v}
}
