package quorum

import (
	"errors"
	"strings"
	"testing"
)

func TestSnapshotSources(t *testing.T) {
	behind := func(i int, applied uint64) fault {
		return edit(i, func(v *View) { v.First.AppliedIndex, v.Last.AppliedIndex = applied, applied })
	}
	corrupt := edit(3, func(v *View) { v.Last.ClusterID = 0xbad })
	lost := func(f ...fault) []fault { return append(f, noWrite) }
	for _, tt := range []struct {
		name   string
		n      int
		faults []fault
		want   string // hosts, the best first; "" for a refusal
	}{
		{"a follower before the leader", 3, nil, "cp-2 cp-3 cp-1"},
		{"the only member", 1, nil, "cp-1"},
		{"a dead follower is skipped", 3, []fault{dead(2)}, "cp-3 cp-1"},
		{"a hung follower is skipped", 3, []fault{hung(3)}, "cp-2 cp-1"},
		{"of five the one that has applied most", 5, []fault{behind(4, 61050)}, "cp-4 cp-2 cp-3 cp-5 cp-1"},
		{"a lagging follower is skipped while there is quorum", 3, []fault{behind(2, 60000)}, "cp-3 cp-1"},
		{"a learner is skipped", 4, []fault{learnerAt(4, 61042)}, "cp-2 cp-3 cp-1"},
		{"no follower is healthy: the leader", 2, []fault{learnerAt(2, 61042)}, "cp-1"},
		{"a member out of space comes last: it has all data", 3, []fault{alarm(2, "NOSPACE")}, "cp-3 cp-1 cp-2"},
		{"a corrupt member makes it a split", 3, []fault{alarm(2, "CORRUPT")}, ""},
		{"one of another cluster makes it a split", 3, []fault{corrupt}, ""},
		{"without quorum the survivor", 3, lost(leaderless(1), dead(2), dead(3)), "cp-1"},
		{"without quorum the most advanced of two", 5, lost(leaderless(1), leaderless(2), dead(3), dead(4), dead(5), behind(2, 61050)), "cp-2 cp-1"},
		{"nobody answers", 3, lost(dead(1), dead(2), dead(3)), ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			v := Assess(observed(tt.n, tt.faults...))
			sources, err := SnapshotSources(v)
			var names []string
			for _, m := range sources {
				names = append(names, m.Host)
			}
			if got := strings.Join(names, " "); got != tt.want {
				t.Errorf("%s: %q, want %q", v.State, got, tt.want)
			}
			var q *Error
			if (err == nil) != (tt.want != "") || err != nil && (!errors.As(err, &q) || q.Reason == "") {
				t.Errorf("%v", err)
			}
		})
	}
}
