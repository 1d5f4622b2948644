package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// MoveLeader moves leadership to the given voter or, for 0, to the most advanced follower.
// A target that already leads is success. The optional hold runs just before the request,
// and its release just after: there is no leader in between.
func (m *Members) MoveLeader(ctx context.Context, to quorum.MemberID, hold func() (release func())) error {
	var last error
	var from quorum.MemberID
	for {
		seen := m.answering(ctx, nil)
		leader := slices.IndexFunc(seen, seenMember.leads)
		switch {
		case leader < 0:
			last = errors.New("no leader answers")
		case seen[leader].status.MemberID == to, to == 0 && from != 0 && seen[leader].status.MemberID != from:
			return nil
		default:
			lead := seen[leader]
			if from == 0 {
				from = lead.status.MemberID
			}
			next := to
			if next == 0 {
				next = mostAdvanced(seen, lead.status.MemberID)
			}
			if next == 0 {
				return fmt.Errorf("move leader: no other voter answers")
			}
			if hold == nil {
				hold = func() func() { return func() {} }
			}
			release := hold()
			last = m.act(ctx, func(ctx context.Context) error {
				_, err := lead.conn.maint.MoveLeader(ctx, uint64(next))
				return err
			})
			release()
			if last == nil {
				continue // confirm it
			}
			if definiteRefusal(last) {
				return fmt.Errorf("move leader to %s: %w", to, last)
			}
		}
		if err := timing.Sleep(ctx, actPoll); err != nil {
			return fmt.Errorf("move leader to %s: %w (%w)", to, last, err)
		}
	}
}

func mostAdvanced(seen []seenMember, except quorum.MemberID) quorum.MemberID {
	var best *quorum.Status
	for _, s := range seen {
		if s.status.MemberID == except || s.status.Learner {
			continue
		}
		if best == nil || s.status.AppliedIndex > best.AppliedIndex {
			best = s.status
		}
	}
	if best == nil {
		return 0
	}
	return best.MemberID
}

// HashKVAll compares the data of all voters at one revision, within ctx. It returns nil
// only if all answer and agree; a difference is a *Error with verdict SPLIT. After a
// restore, members can be ready and free of alarms yet hold different data.
func (m *Members) HashKVAll(ctx context.Context) (quorum.Verdict, error) {
	for {
		v := m.Probe(ctx, Options{Hash: true, ReadOnly: true})
		switch {
		case v.State == quorum.Split:
			return v, v.StateError("compare data")
		case v.State.HasQuorum() && v.Healthy == v.Voters:
			return v, nil
		}
		if err := timing.Sleep(ctx, actPoll); err != nil {
			return v, &quorum.Error{What: "compare data", Reason: "not every voter could be asked", Verdict: v, Err: err}
		}
	}
}
