package changelog

import (
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

func TestALogIsPrunedOnlyWithItsBase(t *testing.T) {
	base := func(cluster quorum.MemberID, revision int64, hours int) backup.Manifest {
		m := backup.Manifest{ClusterID: cluster, CASHA256: "ca", Quorum: true, Time: t0.Add(time.Duration(hours) * time.Hour)}
		m.Snapshot.Revision = revision
		return m
	}
	type bases = []backup.Manifest
	for _, row := range []struct {
		name     string
		bases    bases
		obsolete bool
	}{
		{"no backup has arrived", nil, false},
		{"its base is there", bases{base(0xa, 50, -1), base(0xa, 500, 1)}, false},
		{"it has the first change after a backup", bases{base(0xa, 199, 0)}, false},
		{"only later backups are left", bases{base(0xa, 200, 1)}, true},
		{"its base may be on the way", bases{base(0xb, 50, -1), base(0xb, 60, 1)}, false},
		{"all backups are newer, and of another history", bases{base(0xb, 50, 1)}, true},
		{"a later install repeats its revisions", bases{base(0xa, 50, 1)}, true},
		{"it repeats the revisions of an earlier install", bases{base(0xa, 900, -1)}, false},
	} {
		if got := newFile("prod", ours, 100, 200, t0, 1).obsolete(row.bases); got != row.obsolete {
			t.Errorf("%s: obsolete is %t", row.name, got)
		}
	}
}

func TestWhenTheLogNeedsABase(t *testing.T) {
	s := State{Setup: "new", SetupSince: 200}
	for _, row := range []struct {
		name     string
		revision int64
		setup    string
		needs    bool
	}{
		{"another master had the new keys first", 100, "new", false},
		{"the keys have changed since the backup", 200, "old", true},
		{"a master with still newer keys took it", 201, "newer", false},
	} {
		if why := s.NeedsBase(row.revision, row.setup); (why != "") != row.needs {
			t.Errorf("%s: %q", row.name, why)
		}
	}
}

func TestWhatADestinationContains(t *testing.T) {
	file := func(first, last int64, age time.Duration) File {
		return newFile("prod", ours, first, last, t0.Add(-age), 1)
	}
	for _, row := range []struct {
		name  string
		there []File
		want  bool
	}{
		{"nothing", nil, false},
		{"another master's pieces", []File{file(5, 14, 9*time.Minute), file(12, 25, 0)}, true},
		{"a hole", []File{file(5, 14, 0), file(16, 25, 0)}, false},
		{"the end is missing", []File{file(5, 19, 0)}, false},
		{"the same revisions of an earlier install", []File{file(5, 25, time.Hour)}, false},
	} {
		if got := contains(row.there, file(10, 20, 0)); got != row.want {
			t.Errorf("%s: %t", row.name, got)
		}
	}
}

func recorderIn(t *testing.T) *Recorder {
	dir := t.TempDir()
	return &Recorder{
		Cluster: "prod", Directory: Directory(dir), StateFile: filepath.Join(dir, "state"), Interval: defaultInterval,
		Tell: func(text string) { t.Log(text) }, state: State{History: ours}, Seal: sealFor(identity),
	}
}

func TestJoiningKeepsEveryRevisionAndEveryGap(t *testing.T) {
	r, random := recorderIn(t), rand.New(rand.NewPCG(3, 0))
	var want []Revision
	var damaged File
	for i, next := 0, int64(groupSize-20); i < 12; i++ {
		f, data, revisions := randomFile(t, random, next)
		f, next = newFile("prod", ours, f.First, f.Last, t0.AddDate(-9, 0, 0), f.Size), f.Last+1
		if i == 5 {
			damaged, data, revisions = f, data[1:], nil
		}
		if err := r.Directory.WriteFile(t.Context(), f.Path, data); err != nil {
			t.Fatal(err)
		}
		want = append(want, revisions...)
	}
	if err := r.joinOld(t.Context()); err != nil {
		t.Fatal(err)
	}
	files, err := List(t.Context(), r.Directory, "prod")
	if err != nil || len(files) != 2 || files[0].Last != damaged.First-1 || files[1].First != damaged.Last+1 {
		t.Fatalf("%+v, %v", files, err)
	}
	var got []Revision
	for _, f := range files {
		data, _, err := r.read(t.Context(), f)
		revisions, parsing := parse(f, data)
		if err != nil || parsing != nil {
			t.Fatal(err, parsing)
		}
		got = append(got, revisions...)
	}
	if !reflect.DeepEqual(got, want) {
		t.Error("the joined files have other revisions")
	}
}
