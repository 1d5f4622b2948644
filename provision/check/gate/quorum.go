package gate

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Quorum is the standard gate: every voter healthy, no learner, a stable term. It prints
// the member table.
func Quorum(s *session.Session, title string) phase.Check {
	return QuorumWith(s, quorum.Want{What: title, AllHealthy: true})
}

// QuorumWhileJoining is the gate while masters are joining. The given hosts must be voters. A
// learner left by an interrupted run is allowed, because its host's join resumes it. A
// member that matches no inventory host still fails the gate.
func QuorumWhileJoining(s *session.Session, title string, voters ...inventory.Host) phase.Check {
	return QuorumWith(s, quorum.Want{What: title, AllHealthy: true, Learners: quorum.AnyLearners}, voters...)
}

// QuorumWith waits until want holds and the given hosts are voters. It prints the member table.
func QuorumWith(s *session.Session, want quorum.Want, voters ...inventory.Host) phase.Check {
	return QuorumAnd(s, want, func(v quorum.Verdict) error {
		for _, ih := range voters {
			if m, ok := v.Find(0, layout.PeerURL(ih)); !ok || m.Role != quorum.Voter {
				return fmt.Errorf("%s is not a voter yet", ih.Name)
			}
		}
		return nil
	})
}

// QuorumAnd waits until want holds, and also judges the verdict that shows it.
func QuorumAnd(s *session.Session, want quorum.Want, also func(quorum.Verdict) error) phase.Check {
	lagging := &laggards{s: s}
	return phase.Tracked(phase.Check{Name: "quorum", Run: func(ctx context.Context) error {
		want := want
		want.Watch = func(v quorum.Verdict, missing string) {
			lagging.seen.Store(&v)
			ReportWaiting(ctx)(v, missing)
		}
		// The phase's own deadline is shorter; this is its upper bound.
		v, err := s.AwaitVerdict(ctx, want, etcd.JoinGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		if err := also(v); err != nil {
			return err
		}
		ReportVerdict(ctx, v, want.What, nil)
		if size := v.LargestDatabase(); want.Hash && want.HashUpTo == etcd.LiveHashLimit && size > want.HashUpTo {
			phase.Tell(ctx, "did not compare the members' data, because a hash of "+units.Bytes(size)+" would hold up all writes")
		}
		return nil
	}}, lagging.measure)
}

// AllMastersVote checks for one voter per master, no learner, one cluster ID and equal data hashes. A run
// that has changed nothing compares only small databases, so that its time does not grow with the data.
func AllMastersVote(s *session.Session) phase.Check {
	return phase.Check{Name: "quorum", Run: func(ctx context.Context) error {
		want := quorum.Want{What: "verify", Voters: len(s.Cluster.ControlPlanes()), AllHealthy: true, Hash: true, HashUpTo: etcd.LiveHashLimit}
		if s.Unchanged() {
			want.HashUpTo = etcd.SmallDatabase
		}
		return QuorumWith(s, want).Run(ctx)
	}}
}

// Allow checks quorum afresh, predicts the effect of op, and prints both. It returns a
// *quorum.Error if op is unsafe, or if a condition in want does not hold.
func Allow(ctx context.Context, s *session.Session, op quorum.Operation, want quorum.Want, budget time.Duration) (quorum.Verdict, error) {
	want.Op, want.Watch = &op, ReportWaiting(ctx)
	v, err := s.Etcd.Gate(ctx, want, budget)
	if err != nil {
		return v, err
	}
	d := quorum.Project(v, op)
	ReportVerdict(ctx, v, op.String(), &d)
	return v, nil
}

// MemberRestart returns the operation that restarts a master's etcd member.
func MemberRestart(ih inventory.Host) quorum.Operation {
	return quorum.Operation{Kind: quorum.OpRestart, Host: ih.Name, PeerURL: layout.PeerURL(ih)}
}

// ExplainRestart says for a plan what the restart of a member means.
func ExplainRestart(s *session.Session) string {
	if s.Outage() != nil {
		return "the only member"
	}
	return "one member; the others hold quorum meanwhile"
}

// ReportWaiting reports what a gate still waits for.
func ReportWaiting(ctx context.Context) func(quorum.Verdict, string) {
	return func(_ quorum.Verdict, missing string) {
		if missing != "" {
			phase.Await(ctx, "quorum: "+missing)
		}
	}
}

// ReportVerdict prints the member table, and the decision unless d is nil.
func ReportVerdict(ctx context.Context, v quorum.Verdict, title string, d *quorum.Decision) {
	v.Title = title
	var text strings.Builder
	if quorum.Render(&text, v, d) == nil { // a Builder does not fail
		data := phase.Data{"quorum": v}
		if d != nil {
			data["decision"] = d
		}
		phase.TellData(ctx, text.String(), data)
	}
}

// QuorumFigures returns the quorum numbers before and after a change.
func QuorumFigures(before, after quorum.Numbers) []phase.Figure {
	return []phase.Figure{
		{Name: "voters", Before: before.Voters, After: after.Voters},
		{Name: "quorum", Before: quorumOf(before), After: quorumOf(after)},
		{Name: "healthy", Before: before.Healthy, After: after.Healthy},
		{Name: "can lose", Before: max(before.CanLose, 0), After: max(after.CanLose, 0)},
	}
}

// quorumOf is 0 while there is no cluster.
func quorumOf(n quorum.Numbers) int {
	if n.Voters == 0 {
		return 0
	}
	return n.Quorum
}

// UnhealthyError means that the cluster is too unhealthy for the operation to continue.
type UnhealthyError struct {
	State    quorum.State
	Problems []string // a sentence each
}

func (e *UnhealthyError) Error() string {
	return fmt.Sprintf("%s: %s", e.State, strings.Join(e.Problems, "; "))
}
