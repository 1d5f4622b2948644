package changelog

import (
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
)

// putBackup gives a master a complete backup, whose snapshot is empty.
func putBackup(t *testing.T, r *Recorder, m backup.Manifest) {
	t.Helper()
	draft, err := backup.In(string(r.Directory), r.Cluster).Begin(m.Time)
	must(t, err)
	defer draft.Close()
	must(t, os.WriteFile(filepath.Join(draft.Dir(), backup.SnapshotFile), nil, 0o600))
	_, err = draft.Commit(m)
	must(t, err)
}

func TestAShortDiskCostsWhatContinuesTheNewestBackupLast(t *testing.T) {
	const size = minimumBytes
	minutes := func(n int) time.Time { return t0.Add(time.Duration(n) * time.Minute) }
	inOrder := []File{
		newFile("prod", "b-ca", 7, 7, minutes(9), size), // of a cluster whose clock was ahead
		newFile("prod", ours, 1, 1, minutes(1), size),
		newFile("prod", ours, 2, 2, minutes(4), size), // this master's clock was then set back
		newFile("prod", ours, 3, 3, minutes(2), size),
		newFile("prod", ours, 4, 4, minutes(3), size),
	}
	base := scheduledAt(2, minutes(2)).Manifest
	for gone := range len(inOrder) {
		r := recorderIn(t)
		r.Shortage = func() (int64, error) { return int64(gone) * size, nil }
		putBackup(t, r, base)
		for _, f := range inOrder {
			must(t, writeUnsynced(r.Directory.path(f.Path), nil))
			must(t, os.Truncate(r.Directory.path(f.Path), size))
		}
		must(t, r.makeSpace(t.Context(), 0))
		left, err := List(t.Context(), r.Directory, "prod")
		must(t, err)
		if len(left) != len(inOrder)-gone || slices.ContainsFunc(inOrder[:gone], func(f File) bool { return slices.Contains(left, f) }) {
			t.Errorf("%d files short: %+v", gone, left)
		}
		reached, _ := Reach(left, base, math.MaxInt64)
		if continues := reached > 2; continues != (gone < 4) {
			t.Errorf("%d files short: the log leads to revision %d", gone, reached)
		}
	}
}

func TestAMasterRemovesItsCutFiles(t *testing.T) {
	r := recorderIn(t)
	whole, cut := put(t, r.Directory, 2, 5, nil), put(t, r.Directory, 6, 9, nil)
	must(t, os.Truncate(r.Directory.path(cut.Path), cut.Size-1))
	r.removeCut(t.Context())
	if left, err := List(t.Context(), r.Directory, "prod"); err != nil || !slices.Equal(left, []File{whole}) {
		t.Errorf("%+v, %v", left, err)
	}
}
