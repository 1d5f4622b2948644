// Package restorable is the one judge of what a place can restore by itself. A place is the masters that answer, or one
// destination. The judge sees only what lies there now: manifests, and the names and sizes of files. No record of an
// earlier success counts. Damage that keeps a file's size shows only when the file is read, as backup verify does.
package restorable

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
)

// Holdings is what lies at a place. A backup that lies on several masters appears once for each.
type Holdings struct {
	Backups []backup.Entry
	Files   []changelog.File
}

// With returns the holdings of both.
func (h Holdings) With(other Holdings) Holdings {
	return Holdings{slices.Concat(h.Backups, other.Backups), slices.Concat(h.Files, other.Files)}
}

// Place can be listed.
type Place interface {
	changelog.Lister
	Backups(ctx context.Context, cluster string) ([]backup.Entry, error)
}

// ReadNewest lists a cluster's backups at a place, and the log after each history's newest one. That is enough to find
// the newest moment, and takes few requests however old the log is.
func ReadNewest(ctx context.Context, at Place, cluster string) (h Holdings, err error) {
	if h.Backups, err = at.Backups(ctx, cluster); err != nil {
		return Holdings{}, err
	}
	listed := map[changelog.History]bool{}
	for _, s := range Judge(h) {
		if listed[s.History()] {
			continue
		}
		listed[s.History()] = true
		files, err := changelog.ListAfter(ctx, at, s.Base.Manifest)
		if err != nil {
			return Holdings{}, err
		}
		h.Files = append(h.Files, files...)
	}
	return h, nil
}

// Span is the moments that one backup and the log after it give, from the backup's own to Revision.
type Span struct {
	Base     backup.Entry
	Revision int64
	Time     time.Time // when Revision was seen; the backup's time if no log continues it
}

// History returns the line of revisions that the span lies in.
func (s Span) History() changelog.History { return changelog.HistoryOf(s.Base.Manifest) }

// Spans has the newest backup first.
type Spans []Span

// Judge returns one span for each backup that is complete. A derived backup has none, because it is only a result.
func Judge(h Holdings) Spans {
	var all Spans
	for _, e := range h.Backups {
		m := e.Manifest
		seen := slices.ContainsFunc(all, func(s Span) bool { return s.Base.Manifest.Digest == m.Digest })
		if seen || e.Err != nil || e.Incomplete != nil || m.Derived != nil {
			continue
		}
		revision, at := changelog.Reach(h.Files, m, math.MaxInt64)
		all = append(all, Span{e, revision, at})
	}
	slices.SortStableFunc(all, func(a, b Span) int { return b.Base.Manifest.Time.Compare(a.Base.Manifest.Time) })
	return all
}

// Of returns the spans of one history.
func (all Spans) Of(h changelog.History) Spans {
	return slices.DeleteFunc(slices.Clone(all), func(s Span) bool { return s.History() != h })
}

// Newest returns the span of the newest backup. The log leads at least as far from that one as from any older. Revisions
// do not decide, because a cluster that is installed again with its CAs and addresses repeats them.
func (all Spans) Newest() (newest Span, found bool) {
	if len(all) == 0 {
		return Span{}, false
	}
	return all[0], true
}
