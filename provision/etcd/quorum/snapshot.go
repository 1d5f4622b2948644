package quorum

import (
	"cmp"
	"slices"
)

// SnapshotSources ranks the voters that can provide a snapshot: healthy followers, then
// the leader, with ties going to the most advanced. Without quorum any answering voter
// qualifies; its snapshot may lack writes and must be labelled. It returns *Error if
// no voter answers or the cluster is SPLIT.
func SnapshotSources(v Verdict) ([]Member, error) {
	if r := stateRefusal(v); v.State == Split {
		return nil, refused(v, Decision{Op: Operation{Kind: OpSnapshot}, Before: v.Numbers, After: v.Numbers, Reason: r.reason, Run: r.run, Definite: true})
	}
	sources := v.only(func(m Member) bool {
		return m.Role == Voter && m.Host != "" && snapshotRank(v, m) > 0
	})
	slices.SortStableFunc(sources, func(x, y Member) int {
		return cmp.Or(cmp.Compare(snapshotRank(v, x), snapshotRank(v, y)), cmp.Compare(y.AppliedIndex, x.AppliedIndex))
	})
	if len(sources) == 0 {
		return nil, refused(v, Decision{Op: Operation{Kind: OpSnapshot}, Before: v.Numbers, After: v.Numbers, Reason: "no voter can provide a snapshot", Run: seeStatus})
	}
	return sources, nil
}

// snapshotRank ranks a voter as a snapshot source: 1 is best, 0 is unusable. A member that
// is out of space has all the data; a diverged one does not.
func snapshotRank(v Verdict, m Member) int {
	switch m.State {
	case MemberHealthy, MemberAlarm:
	case MemberIsolated, MemberLagging, MemberLate, MemberFailing:
		if v.State.HasQuorum() {
			return 0 // it may lack what the majority has acknowledged
		}
	default:
		return 0
	}
	switch {
	case !v.State.HasQuorum():
		return 1
	case m.State == MemberAlarm:
		return 3
	case m.Leader:
		return 2
	}
	return 1
}
