package etcdtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/schedule"
)

// disk is full once it holds a given number of backups.
type disk struct {
	dir   string
	holds int
	mute  bool // it does not report free space
}

func (d disk) room(needed int64) error {
	all, err := backup.In(d.dir, "prod").List()
	if err != nil || len(all) < d.holds {
		return err
	}
	full := &backup.SpaceError{Dir: d.dir}
	if !d.mute {
		full.Needed, full.Free = needed, needed
		for _, e := range all[d.holds-1:] {
			full.Free -= e.Manifest.Bytes()
		}
	}
	return &backup.LocalError{Err: full}
}

// The retained backups fill the disk, so one must go before the next fits.
func TestBackupFreesSpaceOnAFullDisk(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	c.Ready(m)
	c.history(t, false)
	const full, went = "not enough space for a backup in", "the disk was full, so 1 of the older backups had to be removed first"
	for _, row := range []struct {
		name    string
		keep    int
		there   int
		damaged int // how many of the newest have a flipped bit
		disk    disk
		made    bool
		want    string // of the outcome, or the error
		left    int
	}{
		{"the oldest is removed", 3, 3, 0, disk{holds: 3}, true, went, 3},
		{"valid backups are kept before damaged ones", 2, 3, 1, disk{mute: true}, false, went + ": ", 2},
		{"the last one is never removed", 1, 1, 0, disk{holds: 1}, false, full, 1},
		{"retained backups are not removed", 3, 2, 0, disk{holds: 2}, false, full, 2},
		{"nor of few", 3, 1, 0, disk{holds: 1}, false, full, 1},
		{"none is removed if that would not help", 3, 3, 0, disk{holds: 1}, false, full, 3},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := scheduleOf(t, c)
			turn := s.of["cp-1"]
			row.disk.dir = turn.Config.Directory
			turn.Config.Keep, turn.Room = row.keep, row.disk.room
			s.of["cp-1"] = turn
			now := s.now
			s.now = now.Add(s.every - time.Minute)
			newestWhole := ""
			for i := range row.there { // from the oldest
				path, _ := takeAs(t, c, m, turn.Config.Directory, now.Add(time.Duration(i-9)*s.every), func(*backup.Manifest) {})
				if i < row.there-row.damaged {
					newestWhole = path
				} else {
					flip(t, filepath.Join(path, backup.SnapshotFile))
				}
			}
			outcome, err := s.take("cp-1")
			said := outcome
			if err != nil {
				said = err.Error()
			}
			if strings.HasPrefix(outcome, "made ") != row.made || !strings.Contains(said, row.want) {
				t.Errorf("%q, want %q", said, row.want)
			}
			if state, err := schedule.ReadState(turn.State); err != nil || state.Outcome+state.Err != said {
				t.Errorf("the state says %+v, %v", state, err)
			}
			if left := s.backupNames("cp-1"); len(left) != row.left {
				t.Errorf("left: %q, want %d", left, row.left)
			}
			if backup.Read(newestWhole).Err != nil {
				t.Errorf("the newest valid backup, %s, is gone", newestWhole)
			}
			// All rows share the cluster, so clear the record of the last backup.
			if _, err := c.client(t).Delete(bg, "/ha-install/backup/last"); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// flip changes a bit in the middle of a file.
func flip(t *testing.T, file string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
}
