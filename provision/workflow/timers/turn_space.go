package timers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// backupHeadroom is the number of bytes that a backup must leave free. etcd usually shares the disk.
const backupHeadroom = 1 << 30

// space is the state of the disk that holds a directory, in bytes.
type space struct{ free, eviction, database int64 }

func (t ScheduledRun) spaceIn(dir string) (s space, _ error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return s, err
	}
	var disk syscall.Statfs_t
	if err := syscall.Statfs(dir, &disk); err != nil {
		return s, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	block := int64(disk.Bsize) //nolint:unconvert // macOS has another type
	free, total := int64(disk.Bavail)*block, int64(disk.Blocks)*block
	if t.Disk != nil {
		free, total = t.Disk()
	}
	kubelet, _ := os.ReadFile(filepath.Join(t.Root, kubehost.KubeletConfig)) // without it, the defaults hold
	s.free, s.eviction = free, diskspace.Eviction(total, kubelet)
	if info, err := os.Stat(filepath.Join(t.Root, layout.EtcdMemberDir, "snap", "db")); err == nil {
		s.database = info.Size()
	}
	return s, nil
}

// shortage is the number of bytes that are missing for the kubelet, for a repair and for the next backup.
func (s space) shortage() int64 {
	return max(s.eviction, diskspace.ForRepairs(s.database)) + backupHeadroom + s.database - s.free
}

// needed is the free space without which a backup of that size is refused. A backup must not be what makes the
// kubelet evict pods. If the kubelet does that already, a backup is worth more than its space.
func (s space) needed(size int64) int64 {
	if s.free < s.eviction {
		return size + backupHeadroom
	}
	return size + max(backupHeadroom, s.eviction)
}

func (t ScheduledRun) logShortage() (int64, error) {
	s, err := t.spaceIn(t.Config.Directory)
	return s.shortage(), err
}

// makeSpace thins out a store before it gets a backup of that size. It returns a *backup.SpaceError if the backup
// does not fit all the same.
func (t ScheduledRun) makeSpace(ctx context.Context, store backup.Store, size int64) error {
	s, err := t.spaceIn(store.Dir())
	if err != nil {
		return &backup.LocalError{Err: err}
	}
	needed := s.needed(size)
	// If others have filled the disk, no thinning reaches the first goal. One backup then goes for each that comes.
	goals := []int64{s.shortage() + size, max(needed-s.free, 1), needed - s.free}
	freed, err := t.thinOut(ctx, store, goals)
	if err == nil && s.free+freed < needed {
		err = &backup.SpaceError{Dir: store.Dir(), Needed: needed, Free: s.free + freed}
	}
	if err != nil {
		return &backup.LocalError{Err: err}
	}
	return nil
}

// thinOut removes backups for the first of the goals that it can reach, and returns the bytes that it has freed.
// It verifies the backups that must stay, which include the newest intact one.
func (t ScheduledRun) thinOut(ctx context.Context, store backup.Store, goals []int64) (freed int64, _ error) {
	own, err := t.ownBackups(ctx, store)
	// Every tick of a full disk gets here, so it reads no backup unless that may help.
	if err != nil || len(enoughFor(goals, t.expendable(own, func(backup.Entry) bool { return true }))) == 0 {
		return 0, err
	}
	going := enoughFor(goals, t.expendable(own, func(e backup.Entry) bool {
		r, verifying := backup.Verify(ctx, e.Path, backup.Expected{Cluster: t.Config.Cluster})
		err = errors.Join(err, verifying)
		return r.Whole
	}))
	if err != nil {
		return 0, err
	}
	for _, e := range going {
		if err := store.Remove(e); err != nil {
			return freed, fmt.Errorf("free space: %w", err)
		}
		freed += e.Manifest.Bytes()
		phase.Tell(ctx, "removed "+e.Path+": a newer backup needs the space")
	}
	return freed, nil
}

// expendable returns the backups that may go early, in the order in which they go. A number that the inventory names
// stays, but for the backup that the next one displaces. Of the default's week, the oldest goes last, because the log
// leads from it to every later moment.
func (t ScheduledRun) expendable(own []backup.Entry, whole func(backup.Entry) bool) (all []backup.Entry) {
	floor := max(t.Config.Keep-1, 1)
	if t.Config.Daily > 0 {
		floor = 1
	}
	alike := slices.Clone(own)
	for i := range alike {
		alike[i].Manifest.Extra = alike[i].Manifest.Extra && t.Config.Daily == 0
	}
	for _, d := range slices.Backward(backup.Decide(alike, t.Config.Cluster, backup.Rule{Keep: floor}, t.now(), whole)) {
		if d.Remove {
			all = append(all, d.Entry)
		}
	}
	if t.Config.Daily > 0 && len(all) > 1 {
		return append(all[1:], all[0])
	}
	return all
}

// enoughFor returns the fewest of the first backups that free the bytes of a goal, for the first goal that they reach.
func enoughFor(goals []int64, backups []backup.Entry) []backup.Entry {
	for _, goal := range goals {
		n := 0
		for ; goal > 0 && n < len(backups); n++ {
			goal -= backups[n].Manifest.Bytes()
		}
		if goal <= 0 {
			return backups[:n]
		}
	}
	return nil
}
