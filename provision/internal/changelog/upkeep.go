package changelog

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
)

const (
	// joinIntervals is the number of segments that are joined into one file on a master.
	joinIntervals = 120
	// minimumBytes of its newest log stay on a master whose disk is short, so that they can still be sent.
	minimumBytes = 64 << 20
)

// keepUp joins and prunes the master's own files.
func (r *Recorder) keepUp(ctx context.Context) {
	for pause(ctx, joinIntervals*r.Interval); ctx.Err() == nil; pause(ctx, joinIntervals*r.Interval) {
		r.report(func(s *State) *string { return &s.PruneErr }, errors.Join(r.joinOld(ctx), r.prune(ctx)))
	}
}

func (r *Recorder) prune(ctx context.Context) error {
	backups, err := backup.In(string(r.Directory), r.Cluster).List()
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
		if !r.worthJoining(parts) {
			continue
		}
		if err := r.join(ctx, parts, func(f File, data []byte) error { return r.replace(ctx, parts, f, data) }); err != nil {
			return err
		}
	}
	return nil
}

// worthJoining reports whether a small file is directly followed by another. Reading the joined ones again would cost too much.
func (r *Recorder) worthJoining(parts []File) bool {
	for i, f := range parts[:len(parts)-1] {
		if parts[i+1].Last <= f.Last || parts[i+1].First == f.Last+1 && r.size(f) < joinedBytes {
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

// size is 0 for a file that is gone.
func (r *Recorder) size(f File) int64 {
	info, err := os.Stat(r.Directory.path(f.Path))
	if err != nil {
		return 0
	}
	return info.Size()
}

// makeSpace removes the oldest files while the disk is short, because etcd shares it.
func (r *Recorder) makeSpace(ctx context.Context, needed int64) error {
	short, err := r.Shortage()
	if err != nil || short <= 0 {
		return err
	}
	files, err := List(ctx, r.Directory, r.Cluster)
	if err != nil {
		return err
	}
	slices.SortFunc(files, func(a, b File) int { return a.Time.Compare(b.Time) })
	total := needed
	for _, f := range files {
		total += r.size(f)
	}
	trimmed := false
	for target := max(total-needed-short, minimumBytes); total > target && len(files) > 1; files = files[1:] {
		total -= r.size(files[0])
		if err := r.Directory.RemoveFile(ctx, files[0].Path); err != nil {
			return err
		}
		trimmed = true
	}
	if trimmed {
		r.update(func(s *State) { s.Trimmed = time.Now().UTC() })
	}
	return nil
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
