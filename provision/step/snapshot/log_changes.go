package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Bases returns the manifests of the newest history's full backups, newest first.
func (l *Log) Bases() (all []backup.Manifest, _ error) {
	h, err := l.newestHistory()
	if err != nil {
		return nil, err
	}
	for _, b := range l.basesOf(h.name) {
		if !slices.ContainsFunc(all, func(m backup.Manifest) bool { return m.Digest == b.Manifest.Digest }) {
			all = append(all, b.Manifest)
		}
	}
	return all, nil
}

// Stretch is a part of the log without a gap. It holds the revisions above After, up to Last.
type Stretch struct{ After, Last int64 }

// Stretches downloads the newest history's log between two times, and returns its parts, oldest first. They include a file
// beyond each end, so that a gap there shows. A zero until is the log's end. older reports whether the log begins before since.
func (l *Log) Stretches(ctx context.Context, since, until time.Time) (all []Stretch, older bool, err error) {
	h, err := l.newestHistory()
	if err != nil {
		return nil, false, err
	}
	files := slices.DeleteFunc(l.archive.Files(), func(f changelog.File) bool { return f.History != h.name })
	slices.SortStableFunc(files, func(a, b changelog.File) int { return a.Time.Compare(b.Time) })
	if len(files) == 0 {
		return nil, false, ErrNoLog
	}
	first, _ := slices.BinarySearchFunc(files, since, func(f changelog.File, t time.Time) int { return f.Time.Compare(t) })
	files = files[max(first-1, 0):]
	to := int64(math.MaxInt64)
	if i := slices.IndexFunc(files, func(f changelog.File) bool { return f.Time.After(until) }); i >= 0 && !until.IsZero() {
		to = files[i].Last
	}
	for len(files) > 0 {
		next := slices.MinFunc(files, func(a, b changelog.File) int { return cmp.Compare(a.First, b.First) })
		chain, err := l.archive.After(ctx, h.name, next.First-1, to)
		if err != nil {
			return nil, false, err
		}
		if chain.Last > chain.After {
			all = append(all, Stretch{chain.After, chain.Last})
		}
		// Higher revisions from an earlier time are those of a former install on the same addresses.
		files = slices.DeleteFunc(files, func(f changelog.File) bool {
			return f.First <= chain.Last+1 || f.First > to || f.Time.Before(chain.Time.Add(-handoverSlack))
		})
	}
	return all, first > 0, nil
}

// Changes visits the records of the newest history from one revision to another, with the times at which they were seen.
// It visits nothing if there is a gap.
func (l *Log) Changes(ctx context.Context, from, to int64, visit func(r backup.Record, seen time.Time) error) error {
	h, err := l.newestHistory()
	if err != nil {
		return err
	}
	chain, err := l.archive.After(ctx, h.name, from-1, to)
	switch {
	case err != nil:
		return err
	case chain.Beyond != nil:
		return errors.New(point{chain: chain}.gap())
	case chain.Last < to:
		return fmt.Errorf("the log ends at revision %d, before %d", chain.Last, to)
	}
	return chain.Visit(func(r changelog.Revision) error {
		for _, record := range r.Records {
			if err := errors.Join(ctx.Err(), visit(record, r.Seen)); err != nil {
				return err
			}
		}
		return nil
	})
}

// PruneLogs removes the files of the log whose backups are gone, at every location.
func PruneLogs(ctx context.Context, s *session.Session, o CopyOptions) error {
	cluster := s.Cluster.Metadata.Name
	return errors.Join(parallel.Map(copyLocations(s, o), func(at CopyLocation) error {
		return at.Use(ctx, func(p *copies.Place) error {
			files, err := changelog.List(ctx, p, cluster)
			if err != nil || len(files) == 0 {
				return err
			}
			backups, err := p.Backups(ctx, cluster)
			if err != nil {
				return err
			}
			return changelog.Prune(ctx, p, files, backups)
		})
	})...)
}
