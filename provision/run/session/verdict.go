package session

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// cachedVerdict is a cached verdict with quorum, and the operation's change count when it was
// requested.
type cachedVerdict struct {
	verdict quorum.Verdict
	changes int64
}

// verdictTTL is how long phases that change nothing may reuse a cached verdict.
const verdictTTL = time.Second

// Unchanged reports whether the run has not begun any change yet. That is always so in a plan.
func (s *Session) Unchanged() bool { return s.lock == nil || s.lock.changes.Load() == 0 }

// verdictAhead judges want by the one verdict that all phases of a look-ahead share. It waits for
// nothing but a stable leader.
func (s *Session) verdictAhead(ctx context.Context, want quorum.Want, budget time.Duration) (quorum.Verdict, error) {
	v, err := phase.AskOnce(ctx, s.Etcd, func() (quorum.Verdict, error) {
		ctx, giveUp := context.WithCancel(ctx)
		defer giveUp()
		least := quorum.Want{Learners: quorum.AnyLearners, Hash: true, HashUpTo: etcd.SmallDatabase}
		least.Watch = func(v quorum.Verdict, _ string) {
			if miss := least.Check(v); miss != nil && !miss.OnlyStability {
				giveUp()
			}
		}
		v, err := s.Etcd.Gate(ctx, least, budget)
		return withoutLatencies(v), err
	})
	if miss := want.Check(v); err == nil && miss != nil {
		err = miss.Err(want, v, nil)
	}
	return v, err
}

// withoutLatencies drops the warnings of slow requests. A look-ahead loads the hosts and the link
// with all its questions at once, so it would warn of itself.
func withoutLatencies(v quorum.Verdict) quorum.Verdict {
	v.Crossed = slices.DeleteFunc(v.Crossed, func(c quorum.Crossing) bool {
		if c.Unit == "seconds" {
			v.Warnings = slices.DeleteFunc(v.Warnings, func(text string) bool { return text == c.Text })
		}
		return c.Unit == "seconds"
	})
	return v
}

// AwaitVerdict polls etcd until want holds. A phase that changed nothing reuses a recent
// verdict, unless a change has started since. This spares a converged cluster many
// identical checks.
func (s *Session) AwaitVerdict(ctx context.Context, want quorum.Want, budget time.Duration) (quorum.Verdict, error) {
	for _, ih := range s.absentMasters() {
		want.Missing = append(slices.Clip(want.Missing), layout.PeerURL(ih))
	}
	if phase.Ahead(ctx) && (!want.Hash || want.HashUpTo == etcd.SmallDatabase) {
		return s.verdictAhead(ctx, want, budget)
	}
	if s.lock == nil || want.Hash || want.NoSpace { // no change counter, or not the kind of check that is cached
		return s.Etcd.Gate(ctx, want, budget)
	}
	changes := s.lock.changes.Load()
	s.mu.Lock()
	last := s.proof
	s.mu.Unlock()
	now, at := time.Now(), last.verdict.At
	age := max(now.Sub(at), now.Round(0).Sub(at.Round(0))) // this machine may have slept, see host.Lock
	if phase.Idle(ctx) && last.changes == changes && age < verdictTTL {
		want.Seen = &last.verdict
	}
	v, err := s.Etcd.Gate(ctx, want, budget)
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.proof = cachedVerdict{v, changes}
	}
	return v, err
}
