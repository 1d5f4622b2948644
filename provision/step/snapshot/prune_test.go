package snapshot

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/test/fake/s3server"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

func TestPruningCountsNoIncompleteCopyAndRemovesOldOnes(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	storage := s3server.NewMock(t)
	p, err := copies.Open(t.Context(), storage.Copy, "")
	must(err)
	defer p.Close()
	id, err := age.GenerateHybridIdentity()
	must(err)
	seal, err := backup.SealFor([]string{id.Recipient().String()}, "", "")
	must(err)

	now, database := time.Date(2026, 11, 23, 4, 0, 0, 0, time.UTC), snapdb.Sent(snapdb.Database(t, 5, 1))
	var want []string
	for hours, r := range []struct {
		lost  []string
		stays bool
	}{
		{nil, true}, {[]string{"snapshot.*"}, true}, {[]string{"manifest.json"}, true}, {[]string{"*.json"}, true}, {nil, true},
		{[]string{"snapshot.*"}, false}, {[]string{"manifest.json"}, false}, {[]string{"*.json"}, false}, {nil, false},
	} {
		d, err := backup.In(t.TempDir(), "prod").Begin(now.Add(-time.Duration(hours) * time.Hour))
		must(err)
		s, err := d.WriteSnapshot(t.Context(), bytes.NewReader(database), nil)
		must(err)
		made, err := d.Commit(backup.Manifest{Cluster: "prod", Scheduled: true, Snapshot: s})
		must(err)
		must(d.Close())
		_, err = p.Send(t.Context(), backup.Read(made), seal)
		must(err)
		for _, pattern := range r.lost {
			files, _ := filepath.Glob(filepath.Join(storage.Root, "prod", filepath.Base(made), pattern))
			for _, file := range files {
				must(os.Remove(file))
			}
		}
		if r.stays {
			want = slices.Insert(want, 0, filepath.Base(made))
		}
	}

	pruned, err := PruneAt(t.Context(), p, "prod", PruneOptions{Rule: backup.Rule{Keep: 2}, Now: now, Only: func(m backup.Manifest) bool { return m.Scheduled }})
	must(err)
	for _, one := range pruned {
		must(one.Err)
	}
	left, _ := filepath.Glob(filepath.Join(storage.Root, "prod", "*", "*"))
	for i, file := range left {
		left[i] = filepath.Base(filepath.Dir(file))
	}
	if left = slices.Compact(left); !slices.Equal(left, want) {
		t.Errorf("left %q, want %q", left, want)
	}
}
