package snapshot

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

// latest returns the revision that --at latest gives, and all that it has said.
func (s shelf) latest(lineage Lineage, onMaster bool) (revision int64, said string) {
	s.t.Helper()
	l, err := NewLog("prod", LogOptions{Directory: s.t.TempDir(), Lineage: lineage, Tell: func(text string) { said += text + "\n" }})
	s.must(err)
	defer l.Close()
	at := s.location()
	at.onMaster = onMaster
	l.Add(s.t.Context(), []Location{at})
	e, err := l.BackupAt(s.t.Context(), Moment{Latest: true}, s.t.TempDir())
	return e.Manifest.Snapshot.Revision, fmt.Sprint(said, err)
}

// The old masters came back an hour after the recovery, and recorded their history until oldEnd ago.
func TestOldMastersThatCameBackDoNotSpoilTheLog(t *testing.T) {
	for says, row := range map[string]struct {
		oldEnd   time.Duration
		lineage  Lineage
		onMaster bool
		want     int64
		why      string
	}{
		"the masters name the history":                     {time.Hour, Lineage{ClusterID: ourID}, true, 120, "these masters ran last"},
		"they do so while the old ones still run":          {0, Lineage{ClusterID: ourID}, true, 120, "these masters ran last"},
		"they have only the files of both":                 {0, Lineage{}, true, 120, "has replaced the others"},
		"all hosts are gone, and the new one ran longer":   {time.Hour, Lineage{}, false, 120, "has replaced the others"},
		"all hosts are gone, and both ran until that time": {0, Lineage{}, false, 0, "several histories of prod"},
	} {
		t.Run(says, func(t *testing.T) {
			s := newShelf(t)
			s.backUp(otherID, 10, 3*time.Hour)
			s.backUp(ourID, 100, 2*time.Hour)
			s.record(ourID, 101, 120, 5*time.Second)
			s.record(otherID, 11, 20, row.oldEnd)
			got, said := s.latest(row.lineage, row.onMaster)
			if got != row.want || !strings.Contains(said, row.why) || !strings.Contains(said, "etcd cluster b2") {
				t.Errorf("revision %d, want %d and %q:\n%s", got, row.want, row.why, said)
			}
		})
	}
}

// Production has died, and a trial has taken a backup since.
func TestATrialsBackupIsNotProductionsLatest(t *testing.T) {
	policy := snapdb.Object{Key: []byte("/registry" + backup.TrialKey), Value: []byte("a policy")}
	for says, row := range map[string]struct {
		marked  bool
		lineage Lineage
		want    int64
		why     string
	}{
		"on bare hosts":                        {true, Lineage{}, 20, "a trial"},
		"if an earlier release left no mark":   {false, Lineage{}, 20, "it is from a trial restore"},
		"on production's masters":              {false, Lineage{ClusterID: ourID}, 20, "etcd cluster b2"},
		"the trial's own masters get that one": {true, Lineage{ClusterID: otherID, Trial: true}, 101, ""},
	} {
		t.Run(says, func(t *testing.T) {
			s := newShelf(t)
			s.backUp(ourID, 10, 3*time.Hour)
			s.record(ourID, 11, 20, 2*time.Hour)
			s.backUpAs(otherID, 100, time.Hour, func(m *backup.Manifest) { m.Snapshot.Trial = row.marked }, policy)
			if got, said := s.latest(row.lineage, false); got != row.want || !strings.Contains(said, row.why) {
				t.Errorf("revision %d, want %d and %q:\n%s", got, row.want, row.why, said)
			}
		})
	}
}

func TestATrialIsToldThatAMomentIsProductions(t *testing.T) {
	s := newShelf(t)
	s.backUp(ourID, 10, time.Hour)
	s.record(ourID, 11, 20, 0)
	got, said := s.latest(Lineage{ClusterID: otherID, Trial: true}, false)
	if got != 20 || !strings.Contains(said, "warning: that moment is from production") {
		t.Errorf("revision %d:\n%s", got, said)
	}
}

func TestWhichHistoryTheMastersRanLast(t *testing.T) {
	c := &inventory.Cluster{}
	c.Metadata.Name = "prod"
	recovered := map[string]state.Master{"cp-1": {Note: &state.RestoreNote{
		Manifest: backup.Manifest{Cluster: "prod", ClusterID: 1}, Before: 1, After: 2, Revision: 1000, Done: true,
	}}}
	old, current := testimony{cluster: 1, revision: 50}, testimony{cluster: 2, revision: 1050}
	for says, row := range map[string]struct {
		seen map[string]state.Master
		said []testimony
		want quorum.MemberID
	}{
		"nobody can tell":                          {nil, nil, 0},
		"a note outweighs old masters":             {recovered, []testimony{old, old}, 2},
		"whatever their revision":                  {recovered, []testimony{{cluster: 1, revision: 2000}}, 2},
		"without the note, the revisions tell":     {nil, []testimony{old, current, old}, 2},
		"the note is of an earlier recovery still": {recovered, []testimony{{cluster: 3, revision: 2000}}, 3},
	} {
		if got := (Lineage{}).decide(c, row.seen, row.said).ClusterID; got != row.want {
			t.Errorf("%s: %s, want %s", says, got, row.want)
		}
	}
}
