package etcddata

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

func TestRevisionBump(t *testing.T) {
	for _, test := range []struct {
		says                 string
		snapshot, seen, want int64
	}{
		{"no member reports a revision", 5_000, 0, 1_000_000_000},
		{"the cluster is slightly ahead", 5_000, 9_000, 1_000_000_000},
		{"the cluster was restored before, from the same backup", 5_000, 1_000_007_000, 2_000_000_000},
		{"it was restored twice before", 5_000, 2_000_000_001, 2_000_000_000},
		{"the backup was taken after a restore", 1_000_000_500, 1_000_000_900, 1_000_000_000},
	} {
		got := RevisionBump(test.snapshot, test.seen)
		if got != test.want || test.snapshot+got <= test.seen {
			t.Errorf("%s: %d, want %d", test.says, got, test.want)
		}
	}
}

func TestLossOf(t *testing.T) {
	from := time.Date(2026, 11, 23, 4, 26, 1, 0, time.UTC)
	m := backup.Manifest{Time: from, ClusterID: 7, Snapshot: backup.Snapshot{Contents: backup.Contents{Revision: 100}}}
	reports := func(cluster quorum.MemberID, revision int64) quorum.Verdict {
		return quorum.Verdict{State: quorum.Pass, Members: []quorum.Member{{}, {Inputs: &quorum.View{Last: &quorum.Status{ClusterID: cluster, Revision: revision}}}}}
	}
	for _, test := range []struct {
		says string
		now  quorum.Verdict
		want string
	}{
		{"the members answer", reports(7, 531), ": 431 revisions"},
		{"nothing was written", reports(7, 100), ": 0 revisions"},
		{"no quorum, so the members may lag", quorum.Verdict{State: quorum.NoQuorum, Members: reports(7, 531).Members}, "the amount cannot be known"},
		{"no member answers", quorum.Verdict{}, "the amount cannot be known"},
		{"the members are of another restore", reports(8, 531), "the amount cannot be known"},
	} {
		got := LossOf(m, test.now, from.Add(730*time.Second)).String()
		if !strings.HasPrefix(got, "all that was written between 2026-11-23 04:26:01Z and 2026-11-23 04:38:11Z (12m10s)") || !strings.Contains(got, test.want) {
			t.Errorf("%s: %s", test.says, got)
		}
	}
}
