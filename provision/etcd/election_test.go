package etcd

import (
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

func TestAnElectionIsRuledOutOnlyWithoutAMajority(t *testing.T) {
	for _, row := range []struct {
		says, voters, learners, absent string
		want                           bool
	}{
		{"two of three are absent", "a b c", "", "b c", true},
		{"one of three is absent", "a b c", "", "c", false},
		{"two of four are absent", "a b c d", "", "c d", true},
		{"a learner does not help", "a b", "c", "b", true},
		{"bare hosts are no members", "a", "", "b c", false},
		{"the member has not told its list", "", "", "b c", false},
	} {
		var listed []quorum.Listed
		for url := range strings.FieldsSeq(row.voters + " " + row.learners) {
			listed = append(listed, quorum.Listed{PeerURLs: []string{url}, Learner: url == row.learners})
		}
		hosts := []string{"a", "b", "c", "d"}
		roll := newRollCall(len(hosts))
		for _, url := range hosts {
			roll.note(url, !slices.Contains(strings.Fields(row.absent), url))
		}
		if got := roll.rulesOutElection(t.Context(), listed); got != row.want {
			t.Errorf("%s: %t", row.says, got)
		}
	}
}
