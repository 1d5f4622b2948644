package changelog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
)

// burstBytes is the amount whose upload may take longer than the masters' turns are apart.
const burstBytes = 2 << 20

// courier uploads files for one of a shipper's loops. The masters share no lock, so each tells from the listings whether
// another is at work.
type courier struct {
	*shipper

	front int64         // the revision at which the work stood in the last listing
	moved time.Time     // when it was seen to stand elsewhere
	took  time.Duration // by the last upload

	backups []backup.Entry // as last read at the destination
	read    time.Time
}

// notice takes the revision at which the work stands.
func (c *courier) notice(front int64) {
	if front != c.front || c.moved.IsZero() {
		c.front, c.moved = front, time.Now()
	}
}

// patience is how long a burst must stand still before this master takes it over. It is less than the age at which the
// files are due, so a dead first master delays nothing.
func (c *courier) patience(rank int) time.Duration {
	return time.Duration(4+2*rank)*c.Interval + time.Duration(2*rank)*c.took
}

var errRival = errors.New("another master sends the same revisions")

// deliver joins and sends batches of own files, which the listing there lacks, and calls sent for each upload. If it
// leaves some for later, it returns the time to wait.
func (c *courier) deliver(ctx context.Context, at Remote, there []File, batches [][]File, sent func(File)) (time.Duration, error) {
	_, rank := c.current()
	yields := rank > 0 && sizeOf(slices.Concat(batches...)) >= burstBytes
	if wait := c.patience(rank) - time.Since(c.moved); yields && wait > 0 {
		return wait, nil
	}
	known := map[string]bool{}
	for _, f := range there {
		known[f.Path] = true
	}
	for _, batch := range batches {
		var sending error
		err := c.join(ctx, batch, func(plain File, data []byte) error {
			var f File
			if f, sending = c.send(ctx, at, plain, data); sending != nil {
				return sending
			}
			sent(f)
			known[f.Path] = true
			if yields {
				sending = findRival(ctx, at, batch[0].First, f, known)
			}
			return sending
		})
		switch {
		case errors.Is(err, errRival):
			c.moved = time.Now()
			return c.patience(rank), nil
		case sending == nil && errors.Is(err, fs.ErrNotExist): // this master has joined or pruned a file since it was listed
			return c.Interval, nil
		case err != nil:
			return 0, err
		}
	}
	return 0, nil
}

// findRival returns errRival if an unknown file has some of the revisions from first to the end of an upload.
func findRival(ctx context.Context, at Lister, first int64, upload File, known map[string]bool) error {
	files, err := listGroup(ctx, at, path.Dir(upload.Path), upload.History, first-1)
	if slices.ContainsFunc(files, func(f File) bool { return !known[f.Path] && f.First <= upload.Last }) {
		return errRival
	}
	return err
}

var errNoSeal = errors.New("this master has no age recipient, and never sends its log unsealed; run ha-install apply INVENTORY")

// send seals a file, uploads it, and reads it back. It returns the file as it lies there.
func (c *courier) send(ctx context.Context, at Location, f File, data []byte) (File, error) {
	if c.Seal == nil {
		return f, errNoSeal
	}
	seal, err := c.Seal(ctx)
	if err != nil {
		return f, err
	}
	if seal.None() {
		return f, errNoSeal
	}
	if f, data, err = f.seal(seal, data); err != nil {
		return f, err
	}
	began := time.Now()
	if err := at.WriteFile(ctx, f.Path, data); err != nil {
		return f, err
	}
	back, err := at.ReadFile(ctx, f.Path)
	if err != nil {
		return f, err
	}
	if !bytes.Equal(back, data) {
		_ = at.RemoveFile(ctx, f.Path) // if it stays, readers find the damage
		return f, fmt.Errorf("%s: %s differs from the original when read back", c.to.Name, f.Path)
	}
	c.took = time.Since(began)
	return f, nil
}

// bases returns the backups at the destination that need the log. Reading them costs two requests each, so it first asks
// whether their names are still those of complete backups. One that was damaged since then needs only fewer files.
func (c *courier) bases(ctx context.Context, at Remote) ([]backup.Manifest, error) {
	sizes, err := at.ListSizes(ctx, c.Cluster)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(sizes, func(name string, _ int64) bool { return !backup.IsName(name) })
	doubtful := func(e backup.Entry) bool {
		_, listed := sizes[path.Base(e.Path)]
		return !listed || e.Err != nil || e.Incomplete != nil
	}
	if len(sizes) != len(c.backups) || slices.ContainsFunc(c.backups, doubtful) || time.Since(c.read) > pruneIntervals*c.Interval {
		if c.backups, err = at.Backups(ctx, c.Cluster); err != nil {
			c.read = time.Time{}
			return nil, err
		}
		c.read = time.Now()
	}
	bases, _ := basesOf(c.backups) // without them, it sends all; pruning reports the cause
	return bases, nil
}

// lacks returns the own files that a destination needs for its bases, and does not have. Both lists are sorted.
func lacks(there, own []File, bases []backup.Manifest) (lacking []File) {
	for _, f := range own {
		for len(there) > 0 && there[0].Last < f.First {
			there = there[1:]
		}
		if !f.obsolete(bases) && !contains(there, f.neededBy(bases)) {
			lacking = append(lacking, f)
		}
	}
	return lacking
}

// neededBy leaves out the revisions before the oldest base that the file follows. The destination has them in smaller
// files, which are pruned sooner.
func (f File) neededBy(bases []backup.Manifest) File {
	var firsts []int64
	for _, m := range bases {
		if f.Follows(m) {
			firsts = append(firsts, m.Snapshot.Revision+1)
		}
	}
	if len(firsts) > 0 {
		f.First = max(f.First, slices.Min(firsts))
	}
	return f
}

// contains reports whether sorted files have all revisions of f, and are not cut. Those that were recorded much earlier are
// of a former install, whose revisions this one repeats. If a wrong clock feigns that, f is only sent twice.
func contains(files []File, f File) bool {
	next := f.First
	for _, other := range files {
		switch {
		case other.First > next:
			return false
		case other.Cut:
		case other.Last < f.Last:
			next = max(next, other.Last+1)
		case other.Time.After(f.Time.Add(-time.Minute)):
			return true
		}
	}
	return false
}
