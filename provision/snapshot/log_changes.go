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

// ErrNoPair means that the log does not lead from any backup to a later one.
var ErrNoPair = errors.New("the log does not yet lead from one backup to a later one that has etcd's hash")

// Prove replays the log from an older backup to the newest one that it reaches, and compares the result with the hash that
// etcd gave for that one. It returns a sentence about what was proven, or backup.ErrHashDiffers.
func (l *Log) Prove(ctx context.Context) (string, error) {
	h, err := l.newestHistory()
	if err != nil {
		return "", err
	}
	for _, next := range l.basesOf(h.name) {
		hash := next.Manifest.Snapshot.Hash
		for _, b := range l.basesOf(h.name) {
			held := b.Manifest.Snapshot.Contents
			precedes := hash != nil && held.Revision < hash.Revision && held.Compacted <= max(hash.CompactRevision, 0)
			if !precedes || l.archive.Reach(b.Manifest, hash.Revision) < hash.Revision {
				continue
			}
			whole, err := l.fetch(ctx, b)
			if err != nil {
				return "", err
			}
			if whole {
				return l.prove(ctx, b, next.Manifest)
			}
		}
	}
	return "", ErrNoPair
}

func (l *Log) prove(ctx context.Context, base *logBase, next backup.Manifest) (string, error) {
	hash := next.Snapshot.Hash
	what := fmt.Sprintf("the backup %s and the log", backup.Name(base.Manifest.Time))
	chain, err := l.archive.Follow(ctx, base.Entry, hash.Revision)
	if err == nil {
		_, err = backup.In(l.cache, l.cluster).Derive(ctx, base.Entry, backup.Target{Revision: hash.Revision, Later: chain.Records, Hash: hash})
	}
	if err != nil {
		return "", fmt.Errorf("%s do not give the backup %s: %w", what, backup.Name(next.Time), err)
	}
	return fmt.Sprintf("%s give the hash of the backup %s, after %d revisions", what, backup.Name(next.Time), hash.Revision-chain.After), nil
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
