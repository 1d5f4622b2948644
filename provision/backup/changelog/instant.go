package changelog

import (
	"context"
	"slices"
	"time"
)

// Instant is the revision that was current at a time.
type Instant struct {
	Revision int64
	// Next is when the following revision was seen.
	Next time.Time
	// Exact is false if that one was recorded late or the masters disagree about its time, and so it may be older than the time, too.
	Exact bool
}

// At returns the newest revision of a history that was seen by a time. ok is false if no source has recorded across that time.
// Masters differ by their clocks and delays. The earliest answer is taken, because the operator wants to be before a mistake.
func (a *Archive) At(ctx context.Context, h History, t time.Time) (best Instant, ok bool, err error) {
	var files []*stored
	for intact := false; !intact; {
		files = a.around(h, t)
		if intact, err = a.fetch(ctx, files); err != nil {
			return best, false, err
		}
	}
	for _, f := range slices.DeleteFunc(slices.Clone(files), isLocked) {
		var found *Instant
		err := f.visit(f.First, f.Last, func(_ header, r Revision) error {
			if found == nil && r.Seen.After(t) {
				found = &Instant{r.Number - 1, r.Seen, !r.Late}
			}
			return nil
		})
		if err != nil {
			return best, false, err
		}
		if found == nil || found.Revision < f.First && !a.seenBy(h, found.Revision, t) {
			continue
		}
		if !ok || found.better(best) {
			best, ok = *found, true
		}
	}
	if i := slices.IndexFunc(files, isLocked); !ok && i >= 0 && a.mayBeginBy(h, t) {
		return best, false, a.lockedError(files[i])
	}
	if best.Exact {
		best.Exact, err = best.confirmedBy(slices.DeleteFunc(files, isLocked))
	}
	return best, ok, err
}

// agreement is how far apart two masters may see a revision, by their clocks and ordinary delays.
const agreement = time.Second

// confirmedBy reports whether no file has seen the next revision much earlier. If one has, then a recorder stalled
// without noticing it, as those of earlier releases do, or a clock is wrong.
func (i Instant) confirmedBy(files []*stored) (bool, error) {
	confirmed := true
	for _, f := range files {
		next := max(i.Revision+1, f.First)
		err := f.visit(next, next, func(_ header, r Revision) error {
			confirmed = confirmed && i.Next.Sub(r.Seen) <= agreement
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	return confirmed, nil
}

// mayBeginBy reports whether a history may have begun by a time. A name tells only when its file ends.
func (a *Archive) mayBeginBy(h History, t time.Time) bool {
	return slices.ContainsFunc(a.files, func(f *stored) bool { return f.History == h && f.Time.Sub(t) <= joinIntervals*defaultInterval })
}

func (i Instant) better(than Instant) bool {
	if i.Exact != than.Exact {
		return i.Exact
	}
	return i.Exact == (i.Revision < than.Revision)
}

// around returns each source's first file that ends after a time.
func (a *Archive) around(h History, t time.Time) (files []*stored) {
	for _, f := range a.usable(func(f File) bool { return f.History == h && f.Time.After(t) }) {
		i := slices.IndexFunc(files, func(other *stored) bool { return other.at == f.at })
		if i < 0 {
			files = append(files, f)
		} else if f.Time.Before(files[i].Time) {
			files[i] = f
		}
	}
	return files
}

// seenBy reports whether the names of files prove that a revision existed at a time.
func (a *Archive) seenBy(h History, revision int64, t time.Time) bool {
	return slices.ContainsFunc(a.files, func(f *stored) bool {
		return f.History == h && f.First <= revision && revision <= f.Last && !f.Time.After(t)
	})
}
