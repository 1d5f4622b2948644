package snapshot

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/copies"
	"github.com/ha-install/ha-install/provision/internal/changelog"
	"github.com/ha-install/ha-install/provision/internal/parallel"
	"github.com/ha-install/ha-install/provision/session"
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

// Changes visits the records of the newest history from one revision to another, with the times at which they were seen.
// If to is 0, it goes on to the end of the log. It visits nothing if there is a gap.
func (l *Log) Changes(ctx context.Context, from, to int64, visit func(r backup.Record, seen time.Time) error) error {
	h, err := l.newestHistory()
	if err != nil {
		return err
	}
	end := to
	if to == 0 {
		end = math.MaxInt64
	}
	chain, err := l.archive.After(ctx, h.name, from-1, end)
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
