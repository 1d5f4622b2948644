package etcd

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

const gatePoll = 500 * time.Millisecond

// Gate probes until w holds, and returns the last verdict. It fails with *quorum.Error when
// budget expires, or at once if waiting cannot help: a ghost, a stray learner, SPLIT, an
// alarm, or an operation that recovery would not allow. On a healthy cluster it takes one
// election timeout, or one probe if recent samples exist.
func (m *Members) Gate(ctx context.Context, w quorum.Want, budget time.Duration) (quorum.Verdict, error) {
	if w.Seen != nil && w.Check(*w.Seen) == nil {
		return *w.Seen, nil
	}
	whole := ctx
	ctx, cancel := timing.WithTimeout(ctx, budget, timing.SurveyTrips)
	defer cancel()
	var last quorum.Verdict
	var miss *quorum.Shortfall
	for {
		v := m.Probe(ctx, Options{Hash: w.Hash, NoSpace: w.NoSpace})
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
		wait := gatePoll
		if left := quorum.ElectionTimeout - last.StableFor.Duration(); miss.OnlyStability && left > 0 {
			wait = left
		}
		if w.Hash && m.now().Sub(last.At) > quorum.SampleLifetime/2 { // the next probe needs a sample that still counts
			m.Probe(ctx, Options{ReadOnly: true, NoSpace: w.NoSpace})
			wait = quorum.ElectionTimeout
		}
		if err := pause(ctx, wait); err != nil {
			if whole.Err() != nil {
				return last, miss.Err(w, last, whole.Err())
			}
			return last, miss.Err(w, last, fmt.Errorf("not within %s: %w", quorum.ShortDuration(budget), err))
		}
	}
}

// cutShort reports whether the deadline may have truncated the last probe, which then
// proves nothing.
func cutShort(ctx context.Context) bool {
	deadline, bounded := ctx.Deadline()
	return ctx.Err() != nil || bounded && time.Until(deadline) < timing.LinkOf(ctx).Allow(lastStatus, timing.CallTrips)
}
