package etcdtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/workflow/timers"
)

// diskFor returns a disk of 100 GB on which the kubelet evicts pods as soon as it holds more backups than that.
// plenty is free beyond what the kubelet needs, even then.
func diskFor(t *testing.T, dir string, backups int, plenty int64) func() (free, total int64) {
	return func() (free, total int64) {
		all, err := backup.In(dir, "prod").List()
		if err != nil || len(all) == 0 {
			t.Error(all, err)
			return 0, 0
		}
		each := all[0].Manifest.Bytes()
		return 15e9 + plenty + int64(backups-len(all))*each + each/2, 100e9
	}
}

// The retained backups fill the disk, so some must go before the next fits.
func TestBackupFreesSpaceOnAFullDisk(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	c.Ready(m)
	// The database must outweigh the margin of a backup's estimate, and keep its size. A write beside a large value would
	// copy that value's page, so small ones follow them.
	client := c.client(t)
	for i := range 48 {
		if _, err := client.Put(bg, fmt.Sprint("/large/", i), strings.Repeat("x", 1<<18)); err != nil {
			t.Fatal(err)
		}
	}
	c.history(t, false)
	if _, err := client.Defragment(bg, c.Members[0].ClientURL); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		name        string
		keep, daily int
		there       int
		damaged     int // how many of the newest have a flipped bit
		holds       int
		plenty      int64
		made        bool
		left        []int // of those that were there, counted from the oldest
	}{
		{"the oldest is removed", 3, 0, 3, 0, 3, 0, true, []int{2, 1}},
		{"valid backups are kept before damaged ones", 2, 0, 3, 1, 3, 0, true, []int{2}},
		{"the last one is never removed", 1, 0, 1, 0, 1, 0, false, []int{0}},
		{"retained backups are not removed", 3, 0, 2, 0, 2, 0, false, []int{1, 0}},
		{"nor of few", 3, 0, 1, 0, 1, 0, false, []int{0}},
		{"a disk that others have filled gets no fuller", 3, 0, 3, 0, -9, 0, true, []int{2, 1}},
		{"the default thins out, and still reaches back", 7, 7, 4, 0, 4, 0, true, []int{3, 2, 0}},
		{"it does so before the space for a repair is gone", 7, 7, 4, 0, 3, 1 << 30, true, []int{3, 0}},
		{"it keeps all where there is space", 7, 7, 4, 0, 9, 1 << 30, true, []int{3, 2, 1, 0}},
	} {
		t.Run(row.name, func(t *testing.T) {
			s := scheduleOf(t, c)
			dir := s.of["cp-1"].Config.Directory
			s.configure(func(turn *timers.ScheduledRun) {
				turn.Config.Keep, turn.Config.Daily, turn.Disk = row.keep, row.daily, diskFor(t, dir, row.holds, row.plenty)
			})
			now := s.now
			s.now = now.Add(s.every - time.Minute)
			var there []string
			for i := range row.there {
				path, _ := takeAs(t, c, m, dir, now.Add(time.Duration(i-9)*s.every), func(*backup.Manifest) {})
				if there = append(there, filepath.Base(path)); i >= row.there-row.damaged {
					flip(t, filepath.Join(path, backup.SnapshotFile))
				}
			}
			outcome, err := s.take("cp-1")
			path, made := strings.CutPrefix(outcome, "made ")
			if made != row.made || !made && !strings.Contains(fmt.Sprint(err), "not enough space for a backup in") {
				t.Errorf("%q, %v", outcome, err)
			}
			if state, unread := schedule.ReadState(s.of["cp-1"].State); unread != nil || state.Outcome != outcome || (state.Err == "") != (err == nil) {
				t.Errorf("the state says %+v, %v", state, unread)
			}
			var want []string
			if made {
				want = append(want, filepath.Base(path))
			}
			for _, i := range row.left {
				want = append(want, there[i])
			}
			if left := s.backupNames("cp-1"); !slices.Equal(left, want) {
				t.Errorf("left: %q, want %q", left, want)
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
