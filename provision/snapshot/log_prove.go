package snapshot

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/provision/backup"
)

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
