package etcd

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// SmallDatabase is the size up to which etcd fetches, loads or hashes a database in about a second.
const SmallDatabase = 64 << 20

// LiveHashLimit is the largest database to hash while it has clients. A member applies no write during its
// hash, and all members must hash at once. From the page cache, this size takes a third of a second.
const LiveHashLimit = 512 << 20

const (
	// preloadFrom is the size from which a cold disk would block a member for more than a second.
	preloadFrom = 16 << 20
	// hashPatience is how long a hash of a small database may take, and how long any member may be silent during one.
	hashPatience = 60 * time.Second
	// slowestRead is the pace of a disk that has to seek for every page, in bytes per second.
	slowestRead = 1 << 20
	hashPoll    = 5 * time.Second
)

// mayHash keeps to small databases if a live member cannot be preloaded.
func (m *Members) mayHash(views []quorum.View, o Options) bool {
	limit := o.HashUpTo
	if slices.ContainsFunc(m.targets, func(t Target) bool { return t.Preload == nil }) {
		limit = min(limit, SmallDatabase)
	}
	return o.Hash && (limit == 0 || !anyLarger(views, limit))
}

// preload does nothing for a database of a size that needs none.
func (t Target) preload(ctx context.Context, size int64) error {
	if t.Preload == nil || size < preloadFrom {
		return nil
	}
	return t.Preload(ctx)
}

// PreloadPeers prepares the other members for the start of the one on a host. With kubeadm's InitialCorruptCheck,
// that member asks them for their hashes, and they apply no write until they have read their whole database.
// It goes by the last observation. A failure only makes that pause longer, so it reports none.
func (m *Members) PreloadPeers(ctx context.Context, host string) {
	m.mu.Lock()
	sizes := m.sizes
	m.mu.Unlock()
	parallel.Range(m.targets, func(_ int, t Target) {
		if t.Name != host {
			_ = t.preload(ctx, sizes[t.Name])
		}
	})
}

func databaseSizes(views []quorum.View) map[string]int64 {
	sizes := map[string]int64{}
	for _, v := range views {
		if v.Last != nil && v.Via == "" {
			sizes[v.Host] = v.Last.DBSize
		}
	}
	return sizes
}

func anyLarger(views []quorum.View, bytes int64) bool {
	for _, v := range views {
		if v.Last != nil && v.Last.DBSize > bytes {
			return true
		}
	}
	return false
}

// hashAll takes HashKV at one revision that every member has: the lowest of
// those that they had after a read through quorum. The views begin with those of the targets.
func (m *Members) hashAll(ctx context.Context, views []quorum.View, conns []*conn, o Options) {
	var rev int64
	for _, v := range views {
		if v.Last != nil && !v.Last.Learner && (rev == 0 || v.Last.Revision < rev) {
			rev = v.Last.Revision
		}
	}
	if rev == 0 {
		return
	}
	var wg sync.WaitGroup
	for i := range views {
		v, c := &views[i], conns[i]
		if c == nil || v.Last == nil || v.Last.Learner {
			continue
		}
		var on Target
		if i < len(m.targets) {
			on = m.targets[i]
		}
		wg.Go(func() {
			var err error
			v.Hash, err = c.hash(ctx, on, rev, v.Last.DBSize, o)
			v.HashErr = text(err)
		})
	}
	wg.Wait()
}

// hash has no measure of its progress, because etcd tells none. So its limit grows with the size, and
// it ends sooner if the member falls silent.
func (c *conn) hash(ctx context.Context, on Target, rev, size int64, o Options) (*quorum.Hash, error) {
	limit := hashPatience + time.Duration(size/slowestRead)*time.Second
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("it has not hashed %s in %s; the disk may be hanging", units.Bytes(size), limit))
	defer cancel()
	ctx, end := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer end(nil)
	if size > SmallDatabase {
		watching.Go(func() { end(c.watchHash(ctx, size, !o.retry)) })
	}
	hasClients := o.HashUpTo > 0
	if err := on.preload(ctx, size); err != nil && hasClients && size > SmallDatabase {
		return nil, fmt.Errorf("reading its database ahead of the hash: %w", err)
	}
	release := c.hold()
	defer release()
	r, err := c.maint.HashKV(ctx, "", rev)
	if err == nil {
		return &quorum.Hash{Revision: rev, CompactRevision: r.CompactRevision, Sum: r.Hash}, nil
	}
	if cause := context.Cause(ctx); cause != nil {
		return nil, cause
	}
	return nil, err
}

// watchHash asks for the member list, because a status waits for the hash. If extends is set, each
// answer counts as progress.
func (c *conn) watchHash(ctx context.Context, size int64, extends bool) error {
	answered := time.Now()
	for timing.Sleep(ctx, hashPoll) == nil {
		_, err := c.list(ctx, true)
		if err != nil && time.Since(answered) >= hashPatience {
			return fmt.Errorf("it has been silent for %s of its hash: %s", hashPatience, reason(err))
		}
		if err != nil {
			continue
		}
		answered = time.Now()
		phase.Await(ctx, "the members to hash their data: about "+units.Bytes(size)+" each")
		if extends {
			phase.Progressed(ctx)
		}
	}
	return nil
}
