package snapshot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Live is what a running cluster held at one revision. A replay up to that revision must give the same.
type Live struct {
	ClusterID quorum.MemberID
	Revision  int64
	At        time.Time
	Hash      *quorum.Hash
	// Keys stands in for the hash of a large database, which would block writes for seconds. It has the revision of each key's last change.
	Keys map[string]int64
}

// ReadLive takes the hash from a verdict with inputs. If that has none, it lists the keys, which blocks no write.
func ReadLive(ctx context.Context, members *etcd.Members, v quorum.Verdict) (_ *Live, err error) {
	if !v.State.HasQuorum() {
		return nil, fmt.Errorf("etcd's state is %s", v.State)
	}
	sources, err := quorum.SnapshotSources(v)
	if err != nil {
		return nil, err
	}
	live := &Live{ClusterID: v.ClusterID, At: time.Now()}
	if inputs := sources[0].Inputs; inputs != nil && inputs.Hash != nil {
		live.Revision, live.Hash = inputs.Hash.Revision, inputs.Hash
		return live, nil
	}
	if live.Keys, live.Revision, err = members.KeyRevisions(ctx); err != nil {
		return nil, err
	}
	return live, nil
}

// replayTo computes a revision only to check it. A hash is checked on the way, and check may be nil.
func (l *Log) replayTo(ctx context.Context, base *logBase, chain changelog.Chain, hash *quorum.Hash, check func(backup.Entry) error) (err error) {
	dir, err := os.MkdirTemp(l.options.Directory, ".replay-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	e, err := backup.In(dir, l.cluster).Derive(ctx, base.Entry, backup.Target{Revision: chain.Last, Later: chain.Records, Hash: hash})
	if err != nil || check == nil {
		return err
	}
	return check(e)
}

// covers reports whether a replay can be compared with it. A backup that was taken meanwhile is too new.
func (live *Live) covers(p point) bool {
	held := p.base.Manifest.Snapshot.Contents
	hasHistory := live.Hash == nil || held.Compacted <= max(live.Hash.CompactRevision, 0)
	return hasHistory && p.chain.After <= live.Revision && live.Revision <= p.revision
}

// compareWithLive returns a sentence about what was proven, or backup.ErrHashDiffers.
func (l *Log) compareWithLive(ctx context.Context, base *logBase, live *Live) (string, error) {
	what, gives := fmt.Sprintf("the backup %s and the log", backup.Name(base.Manifest.Time)), "the hash"
	var check func(backup.Entry) error
	if live.Hash == nil {
		gives, check = "the keys and their revisions", func(e backup.Entry) error { return live.compareKeys(ctx, e) }
	}
	chain, err := l.archive.Follow(ctx, base.Entry, live.Revision)
	if err == nil {
		err = l.replayTo(ctx, base, chain, live.Hash, check)
	}
	if err != nil {
		return "", fmt.Errorf("%s do not give what the cluster held at revision %d: %w", what, live.Revision, err)
	}
	return fmt.Sprintf("%s give %s that the cluster had at revision %d", what, gives, live.Revision), nil
}

func (live *Live) compareKeys(ctx context.Context, e backup.Entry) error {
	keys, err := backup.Revisions(ctx, filepath.Join(e.Path, backup.SnapshotFile))
	if err == nil && !maps.Equal(keys, live.Keys) {
		return fmt.Errorf("%w: its %d keys or their revisions are not those of etcd's %d", backup.ErrHashDiffers, len(keys), len(live.Keys))
	}
	return err
}

// ErrNoPair means that the log does not lead from any backup to a later one.
var ErrNoPair = errors.New("the log does not lead from one backup to a later one")

// Prove replays the log from an older backup to the newest one that it reaches, and compares the result with the hash
// of that one. It returns a sentence about what was proven, or backup.ErrHashDiffers.
func (l *Log) Prove(ctx context.Context) (string, error) {
	h, err := l.newestHistory()
	if err != nil {
		return "", err
	}
	for _, next := range l.basesOf(h.name) {
		for _, b := range l.basesOf(h.name) {
			if proven, err := l.provePair(ctx, b, next); proven != "" || err != nil {
				return proven, err
			}
		}
	}
	return "", ErrNoPair
}

// provePair returns neither a sentence nor an error if the log does not join the two.
func (l *Log) provePair(ctx context.Context, base, next *logBase) (string, error) {
	held, later := base.Manifest.Snapshot.Contents, next.Manifest.Snapshot
	hash := quorum.Hash{Revision: later.Revision, CompactRevision: later.Compacted}
	needed := []*logBase{base, next}
	if later.Hash != nil {
		hash, needed = *later.Hash, needed[:1]
	}
	precedes := held.Revision < hash.Revision && held.Compacted <= max(hash.CompactRevision, 0)
	if !precedes || l.archive.Reach(base.Manifest, hash.Revision) < hash.Revision {
		return "", nil
	}
	for _, b := range slices.Backward(needed) {
		if whole, err := l.fetch(ctx, b); !whole {
			return "", err
		}
	}
	if later.Hash == nil { // etcd hashes no large database for a backup, but its snapshot says the same
		_, sum, err := backup.Inspect(ctx, filepath.Join(next.Path, backup.SnapshotFile), &hash)
		if sum == nil {
			return "", err
		}
		hash.Sum = *sum
	}
	chain, err := l.archive.Follow(ctx, base.Entry, hash.Revision)
	if err != nil || chain.Last < hash.Revision {
		return "", err
	}
	what, name := fmt.Sprintf("the backup %s and the log", backup.Name(base.Manifest.Time)), backup.Name(next.Manifest.Time)
	if err := l.replayTo(ctx, base, chain, &hash, nil); err != nil {
		return "", fmt.Errorf("%s do not give the backup %s: %w", what, name, err)
	}
	return fmt.Sprintf("%s give the hash of the backup %s, after %d revisions", what, name, hash.Revision-chain.After), nil
}
