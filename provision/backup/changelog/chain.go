package changelog

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
)

// Chain is an unbroken line of revisions, verified and on this machine.
type Chain struct {
	After, Last int64 // it holds the revisions above After, up to Last
	// Time is when Last was seen, and Kubernetes is the version of the master that saw it. Both are empty if the chain is.
	Time       time.Time
	Kubernetes string
	// Beyond is the newest file that a gap, damage or another history separates from Last. It is nil if the chain has
	// reached its target, or the end of the log.
	Beyond *File

	files []*stored
}

// span is a range of revisions that a chain can continue.
type span struct {
	first, last int64 // of the complete revisions; first is above last if there are none
	visit       func(from, to int64, visit func(header, Revision) error) error
}

func (f *stored) span() span { return span{f.First, f.Last, f.visit} }

// spanOf is the history in a backup's snapshot.
func spanOf(base backup.Entry) span {
	c := base.Manifest.Snapshot.Contents
	return span{c.Compacted + 1, max(c.Revision, c.Compacted), func(from, to int64, visit func(header, Revision) error) error {
		var r Revision
		err := backup.VisitRecords(filepath.Join(base.Path, backup.SnapshotFile), from, func(rec backup.Record) error {
			if rec.Revision > to {
				return nil
			}
			if rec.Revision != r.Number && r.Records != nil {
				if err := visit(header{}, r); err != nil {
					return err
				}
				r.Records = nil
			}
			rec.Data = slices.Clone(rec.Data)
			r.Number, r.Records = rec.Revision, append(r.Records, rec)
			return nil
		})
		if err != nil || r.Records == nil {
			return err
		}
		return visit(header{}, r)
	}}
}

// Follow returns the chain from a verified backup towards a revision. It ends earlier if the log does, and
// returns a *failure.ConflictError if the log goes on only in a file that no identity opens.
func (a *Archive) Follow(ctx context.Context, base backup.Entry, to int64) (Chain, error) {
	return a.follow(ctx, spanOf(base), to, func(f File) bool { return f.Follows(base.Manifest) })
}

// After is Follow without a backup, for the revisions above one.
func (a *Archive) After(ctx context.Context, h History, after, to int64) (Chain, error) {
	return a.follow(ctx, span{first: after + 1, last: after}, to, func(f File) bool { return f.History == h })
}

// follow chooses files by their names, and chooses again without each one that turns out to be bad.
func (a *Archive) follow(ctx context.Context, start span, to int64, wanted func(File) bool) (Chain, error) {
	c := Chain{After: start.last}
	for sound := false; !sound; {
		var err error
		c.files, c.Last = cover(slices.DeleteFunc(a.usable(wanted), isLocked), c.After, to)
		if sound, err = a.fetch(ctx, c.files); sound {
			sound, err = a.checkLinks(ctx, start, c.files)
		}
		if err != nil {
			return c, err
		}
	}
	further, _ := cover(a.usable(func(f File) bool { return wanted(f) && !f.Cut }), c.Last, to)
	if len(further) > 0 { // only a locked file was passed over
		return c, a.lockedError(further[0])
	}
	for _, f := range a.files {
		if c.Last < to && f.Last > c.Last && wanted(f.File) && (c.Beyond == nil || f.Last > c.Beyond.Last) {
			c.Beyond = &f.File
		}
	}
	if len(c.files) == 0 {
		return c, nil
	}
	err := c.files[len(c.files)-1].visit(c.Last, c.Last, func(h header, r Revision) error {
		c.Time, c.Kubernetes = r.Seen, h.Kubernetes
		return nil
	})
	return c, err
}

func isLocked(f *stored) bool { return f.locked }

// cover returns the fewest of the sorted files that lead from after towards to, and the revision that they reach.
func cover(files []*stored, after, to int64) (chosen []*stored, last int64) {
	for last = after; last < to; {
		var best *stored
		for ; len(files) > 0 && files[0].First <= last+1; files = files[1:] {
			if f := files[0]; f.Last > last && (best == nil || f.Last > best.Last) {
				best = f
			}
		}
		if best == nil {
			break
		}
		chosen, last = append(chosen, best), min(best.Last, to)
	}
	return chosen, last
}

// Reach returns the newest revision to which the files' names promise to lead from a backup.
func (a *Archive) Reach(base backup.Manifest, to int64) int64 {
	last, _ := Reach(a.Files(), base, to)
	return last
}

// Reach returns the newest revision, up to a limit, to which the names and sizes of files promise to lead from a backup.
// at is when the last file on that way ends, or the backup's time if no file continues it.
func Reach(files []File, base backup.Manifest, to int64) (last int64, at time.Time) {
	var usable []*stored
	for _, f := range files {
		if !f.Cut && f.Follows(base) {
			usable = append(usable, &stored{File: f})
		}
	}
	slices.SortFunc(usable, func(a, b *stored) int { return byRevision(a.File, b.File) })
	chosen, last := cover(usable, spanOf(backup.Entry{Manifest: base}).last, to)
	if len(chosen) == 0 {
		return last, base.Time
	}
	return last, chosen[len(chosen)-1].Time
}

var errForked = errors.New("it belongs to another history")

// checkLinks leaves out the first file that does not continue the one before it.
func (a *Archive) checkLinks(ctx context.Context, before span, files []*stored) (sound bool, err error) {
	for _, f := range files {
		switch err := errors.Join(ctx.Err(), continues(before, f)); {
		case ctx.Err() == nil && (errors.Is(err, errForked) || errors.Is(err, errDamaged)):
			a.reject(f, err)
			return false, nil
		case err != nil:
			return false, err
		}
		before = f.span()
	}
	return true, nil
}

// continues checks that the revisions which both have are equal. Without any, the file says what came before it.
func continues(before span, f *stored) error {
	if before.first > before.last {
		return nil
	}
	digests := map[int64]string{}
	from := max(before.first, f.First-1)
	err := before.visit(from, before.last, func(_ header, r Revision) error {
		digests[r.Number] = r.digest()
		return nil
	})
	if err != nil {
		return err
	}
	return f.visit(from, before.last+1, func(h header, r Revision) error {
		if want, known := digests[r.Number]; known && want != r.digest() {
			return fmt.Errorf("%w: its revision %d differs", errForked, r.Number)
		}
		if want, known := digests[r.Number-1]; known && r.Number == h.First && h.Previous != "" && h.Previous != want {
			return fmt.Errorf("%w: it follows another revision %d", errForked, r.Number-1)
		}
		return nil
	})
}

// Visit visits the chain's revisions in order.
func (c Chain) Visit(visit func(Revision) error) error {
	done := c.After
	for _, f := range c.files {
		if err := f.visit(done+1, c.Last, func(_ header, r Revision) error { return visit(r) }); err != nil {
			return fmt.Errorf("%s at %s: %w", f.Path, f.at.Name, err)
		}
		done = f.Last
	}
	return nil
}

// Records is a backup.Source.
func (c Chain) Records(visit func(backup.Record) error) error {
	return c.Visit(func(r Revision) error {
		for _, record := range r.Records {
			if err := visit(record); err != nil {
				return err
			}
		}
		return nil
	})
}
