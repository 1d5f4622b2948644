package changelog

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	// joinIntervals is the number of segments that are joined into one file on a master.
	joinIntervals = 120
	// cutIntervals is the time between two looks for own files that are cut.
	cutIntervals = 24
	// minimumBytes of its newest log stay on a master whose disk is short, so that they can still be sent.
	minimumBytes = 64 << 20
)

// keepUp joins and prunes the master's own files.
func (r *Recorder) keepUp(ctx context.Context) {
	r.report(func(s *State) *string { return &s.PruneErr }, errors.Join(r.joinOld(ctx), r.prune(ctx)))
}

func (r *Recorder) removeCut(ctx context.Context) {
	files, _ := List(ctx, r.Directory, r.Cluster) // pruning reports the cause
	for _, f := range files {
		if !f.Cut {
			continue
		}
		if err := r.discard(ctx, f, f.cutError()); err != nil {
			r.Tell(err.Error())
		}
	}
}

func (r *Recorder) prune(ctx context.Context) error {
	backups, err := r.Directory.Backups(ctx, r.Cluster)
	if err != nil {
		return err
	}
	files, err := List(ctx, r.Directory, r.Cluster)
	if err != nil {
		return err
	}
	return Prune(ctx, r.Directory, files, backups)
}

// joinOld joins the files of each period that is over. The recent ones stay small, so that only what a destination lacks is sent.
func (r *Recorder) joinOld(ctx context.Context) error {
	now, _ := r.current()
	files, err := listAfter(ctx, r.Directory, r.Cluster, now.history, 0)
	if err != nil {
		return err
	}
	period := joinIntervals * r.Interval
	recent := time.Now().Add(-period / 4).Truncate(period)
	periods := map[int64][]File{}
	for _, f := range files {
		if start := f.Time.Truncate(period); start.Before(recent) {
			periods[start.UnixMilli()] = append(periods[start.UnixMilli()], f)
		}
	}
	for _, parts := range periods {
		if !worthJoining(parts) {
			continue
		}
		if err := r.join(ctx, parts, func(f File, data []byte) error { return r.replace(ctx, parts, f, data) }); err != nil {
			return err
		}
	}
	return nil
}

// worthJoining reports whether a small file is directly followed by another. Reading the joined ones again would cost too much.
func worthJoining(parts []File) bool {
	for i, f := range parts[:len(parts)-1] {
		if parts[i+1].Last <= f.Last || parts[i+1].First == f.Last+1 && f.Size+parts[i+1].Size <= joinedBytes {
			return true
		}
	}
	return false
}

// replace writes a joined file, and then removes the parts that it contains.
func (r *Recorder) replace(ctx context.Context, parts []File, joined File, data []byte) error {
	if err := r.Directory.WriteFile(ctx, joined.Path, data); err != nil {
		return err
	}
	for _, f := range parts {
		if f.Path == joined.Path || f.First < joined.First || f.Last > joined.Last {
			continue
		}
		if err := r.Directory.RemoveFile(ctx, f.Path); err != nil {
			return err
		}
	}
	return nil
}

// makeSpace removes files while the disk is short, because etcd shares it. If that leaves a gap after the newest
// backup, the listing shows it, and the timer takes another.
func (r *Recorder) makeSpace(ctx context.Context, needed int64) error {
	short, err := r.Shortage()
	if err != nil || short <= 0 {
		return err
	}
	files, err := List(ctx, r.Directory, r.Cluster)
	if err != nil {
		return err
	}
	total := needed + sizeOf(files)
	target := max(total-needed-short, minimumBytes)
	if total <= target || len(files) <= 1 {
		return nil
	}
	r.sortByWorth(ctx, files)
	r.update(func(s *State) { s.Trimmed = time.Now().UTC() })
	for ; total > target && len(files) > 1; files = files[1:] {
		if err := r.Directory.RemoveFile(ctx, files[0].Path); err != nil {
			return err
		}
		total -= files[0].Size
	}
	return nil
}

// sortByWorth puts former histories first, and last what continues the newest backup or waits for its first one.
// Files of equal worth are sorted by age.
func (r *Recorder) sortByWorth(ctx context.Context, files []File) {
	now, _ := r.current()
	newest, found := r.newestBackup(ctx)
	running := historyDir(r.Cluster, now.history) + "/" // a log that was moved aside has the same History
	waiting := !found || HistoryOf(newest) != now.history
	worth := map[string]int{}
	for _, f := range files {
		switch own := strings.HasPrefix(f.Path, running); {
		case own && (waiting || f.Follows(newest)), found && waiting && f.Follows(newest):
			worth[f.Path] = 2
		case own:
			worth[f.Path] = 1
		}
	}
	slices.SortFunc(files, func(a, b File) int {
		return cmp.Or(cmp.Compare(worth[a.Path], worth[b.Path]), a.Time.Compare(b.Time), byRevision(a, b))
	})
}

// removeDrafts removes the files that a killed recorder was writing.
func (r *Recorder) removeDrafts() {
	drafts, _ := filepath.Glob(filepath.Join(r.Directory.path(r.Cluster), logDir, "*", "*", "*"+partSuffix)) // fails only for a bad pattern
	for _, file := range drafts {
		if err := os.Remove(file); err != nil {
			r.Tell(err.Error())
		}
	}
}
