package etcd

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// The pause between two probes grows as a wait goes on, since each probe is a write.
const (
	gatePoll    = 500 * time.Millisecond
	maxGatePoll = 3 * time.Second
)

// Gate probes until w holds, and returns the last verdict. It fails with *quorum.Error when
// budget passes without progress, or at once if waiting cannot help: a ghost, a stray learner, SPLIT, an
// alarm, or an operation that recovery would not allow. On a healthy cluster it takes one
// election timeout, or one probe if recent samples exist.
func (m *Members) Gate(ctx context.Context, w quorum.Want, budget time.Duration) (quorum.Verdict, error) {
	if w.Seen != nil && w.Check(*w.Seen) == nil {
		return *w.Seen, nil
	}
	whole, began := ctx, time.Now()
	ctx, cancel := phase.WithStallTimeout(ctx, budget, timing.SurveyTrips)
	defer cancel()
	var last quorum.Verdict
	var miss *quorum.Shortfall
	g := gating{m: m, want: w, lags: map[quorum.MemberID]uint64{}}
	for {
		v := g.probe(ctx)
		if !cutShort(ctx) || miss == nil {
			last, miss = v, w.Check(v)
		}
		if w.Watch != nil {
			w.Watch(last, miss.Text())
		}
		switch {
		case miss == nil:
			return last, nil
		case miss.Definite:
			return last, miss.Err(w, last, nil)
		}
		wait := min(max(gatePoll, time.Since(began)/50), maxGatePoll)
		if left := quorum.ElectionTimeout - last.StableFor.Duration(); miss.OnlyStability && left > 0 {
			wait = left
		}
		if w.Hash && m.now().Sub(last.At) > quorum.SampleLifetime/2 { // the next probe needs a sample that still counts
			m.Probe(ctx, Options{ReadOnly: true, NoSpace: w.NoSpace})
			wait = quorum.ElectionTimeout
		}
		if err := timing.Sleep(ctx, wait); err != nil {
			if whole.Err() != nil {
				return last, miss.Err(w, last, whole.Err())
			}
			return last, miss.Err(w, last, phase.NameStall(ctx, fmt.Errorf("not within %s: %w", quorum.ShortDuration(budget), err)))
		}
	}
}

const (
	// hashAttempts is how many hashes of large databases extend a gate. A compaction may spoil one.
	hashAttempts = 3
	// lagStep is how many entries a member must gain on the leader, for that to be progress.
	lagStep = 100
)

// gating is what one Gate remembers of the work that grows with the data.
type gating struct {
	m      *Members
	want   quorum.Want
	hashes int                        // of large databases
	lags   map[quorum.MemberID]uint64 // the least of each member so far
}

// probe hashes large databases only when all else holds.
func (g *gating) probe(ctx context.Context) quorum.Verdict {
	o := Options{Hash: g.want.Hash, NoSpace: g.want.NoSpace, HashUpTo: SmallDatabase}
	v, hashed := g.m.probe(ctx, o)
	if g.catchesUp(v) {
		phase.Progressed(ctx)
	}
	tooLarge := g.want.HashUpTo > 0 && v.LargestDatabase() > g.want.HashUpTo
	if !o.Hash || hashed || tooLarge || g.want.Check(v) != nil {
		return v
	}
	g.hashes++
	o.HashUpTo, o.retry = g.want.HashUpTo, g.hashes > hashAttempts
	return g.m.Probe(ctx, o)
}

// catchesUp reports whether a member is closer to the leader than ever before. After a long fetch,
// a learner still lacks all that was written meanwhile.
func (g *gating) catchesUp(v quorum.Verdict) (closer bool) {
	var ahead uint64
	for _, m := range v.Members {
		ahead = max(ahead, m.AppliedIndex)
	}
	for _, m := range v.Members {
		lag := ahead - m.AppliedIndex
		least, known := g.lags[m.ID]
		if m.AppliedIndex > 0 && (!known || lag+lagStep <= least) {
			g.lags[m.ID] = lag
			closer = closer || known
		}
	}
	return closer
}

// cutShort reports whether the deadline may have truncated the last probe, which then
// proves nothing.
func cutShort(ctx context.Context) bool {
	deadline, bounded := ctx.Deadline()
	return ctx.Err() != nil || bounded && time.Until(deadline) < timing.LinkOf(ctx).Allow(lastStatus, timing.CallTrips)
}
