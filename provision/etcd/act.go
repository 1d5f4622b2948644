package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	actPoll    = 500 * time.Millisecond
	moveBudget = 2 * time.Second
)

// Do gates an operation and performs it within MaxAge of the last probe. It returns the
// verdict that the decision was based on.
func (m *Members) Do(ctx context.Context, op quorum.Operation, w quorum.Want, budget time.Duration) (quorum.Verdict, error) {
	w.Op = &op
	v, err := m.Gate(ctx, w, budget)
	if err != nil {
		return v, err
	}
	if age := m.now().Sub(v.At); age > MaxAge {
		return v, fmt.Errorf("%s: the last quorum check is %s old; the limit is %s", op, quorum.ShortDuration(age), quorum.ShortDuration(MaxAge))
	}
	target, _ := v.Find(op.ID, op.PeerURL)
	ctx, cancel := timing.WithTimeout(ctx, budget, timing.SurveyTrips)
	defer cancel()
	switch op.Kind {
	case quorum.OpAddLearner:
		_, err = m.AddLearner(ctx, op.PeerURL, op.Host)
	case quorum.OpPromote:
		err = m.Promote(ctx, target.ID)
	case quorum.OpRemoveLearner, quorum.OpRemoveDead, quorum.OpRemoveLive:
		err = m.remove(ctx, target.ID, func(ctx context.Context) error {
			_, err := m.Gate(ctx, w, budget)
			return err
		})
	default:
		err = fmt.Errorf("%s: not a change of membership", op)
	}
	return v, err
}

// AddLearner adds a learner and returns its entry. An existing learner at that URL is
// success. An existing voter is an error: kubeadm would start it on an empty directory,
// and it would crash. etcd refuses adds for 5 s after a voter reconnects, so AddLearner
// retries until ctx ends.
func (m *Members) AddLearner(ctx context.Context, peerURL, name string) (quorum.Listed, error) {
	var found quorum.Listed
	err := m.change(ctx, "add learner "+name, 0, func(ctx context.Context, list []quorum.Listed) (bool, error) {
		for _, l := range list {
			if !quorum.HasURL(l.PeerURLs, peerURL) {
				continue
			}
			if !l.Learner {
				return false, fmt.Errorf("%s is listed already, as voter %s", peerURL, l.ID)
			}
			found = l
			return true, nil
		}
		return false, nil
	}, func(ctx context.Context, c *conn) error {
		_, err := c.MemberAddAsLearner(ctx, []string{peerURL})
		return err
	}, nil)
	return found, err
}

// Promote makes a learner a voter. Until ctx ends it retries while the learner
// is not in sync with the leader.
func (m *Members) Promote(ctx context.Context, id quorum.MemberID) error {
	return m.change(ctx, "promote "+id.String(), 0, func(_ context.Context, list []quorum.Listed) (bool, error) {
		i := slices.IndexFunc(list, func(l quorum.Listed) bool { return l.ID == id })
		if i < 0 {
			return false, errors.New("it is not in the member list")
		}
		return !list[i].Learner, nil
	}, func(ctx context.Context, c *conn) error {
		_, err := c.MemberPromote(ctx, uint64(id))
		return err
	}, nil)
}

// SetPeerURL gives the named member another peer URL. It keeps its ID, its vote and its data, so the others
// need only quorum. etcd refuses a URL that another member has.
func (m *Members) SetPeerURL(ctx context.Context, name, peerURL string) error {
	var id quorum.MemberID
	return m.change(ctx, "update "+name, 0, func(_ context.Context, list []quorum.Listed) (bool, error) {
		i := slices.IndexFunc(list, func(l quorum.Listed) bool { return l.Name == name })
		if i < 0 {
			return false, errors.New("it is not in the member list")
		}
		id = list[i].ID
		return quorum.HasURL(list[i].PeerURLs, peerURL), nil
	}, func(ctx context.Context, c *conn) error {
		_, err := c.MemberUpdate(ctx, uint64(id), []string{peerURL})
		return err
	}, nil)
}

// Remove removes a member by ID, and moves leadership away from it first. An unlisted
// member is success. We do not rely on kubeadm reset: it exits with 0 even if the removal
// fails.
func (m *Members) Remove(ctx context.Context, id quorum.MemberID) error {
	return m.remove(ctx, id, nil)
}

func (m *Members) remove(ctx context.Context, id quorum.MemberID, again func(context.Context) error) error {
	if id == 0 {
		return errors.New("remove: no member ID")
	}
	return m.change(ctx, "remove "+id.String(), id, func(_ context.Context, list []quorum.Listed) (bool, error) {
		return !slices.ContainsFunc(list, func(l quorum.Listed) bool { return l.ID == id }), nil
	}, func(ctx context.Context, c *conn) error {
		if s, err := c.status(ctx); err == nil && s.Leader == id {
			// Best effort: removing the leader is safe, but costs an election. A ghost leader may be
			// unreachable for the transfer.
			moving, cancel := timing.WithTimeout(ctx, moveBudget, timing.SurveyTrips)
			_ = m.MoveLeader(moving, 0, nil)
			cancel()
		}
		_, err := c.MemberRemove(ctx, uint64(id))
		return err
	}, again)
}

// change makes one membership change. It acts unless the member list already shows the
// result, then lists again: a request whose leader died may or may not have been applied.
// It avoids the member being removed, because etcd 3.6 panics on Status after its removal.
// again, if not nil, can veto each retry: the failure may mean that another vote is lost.
func (m *Members) change(ctx context.Context, what string, going quorum.MemberID, done func(context.Context, []quorum.Listed) (bool, error), act func(context.Context, *conn) error, again func(context.Context) error) error {
	var last error
	tried := false
	l := lister{m: m, avoid: going}
	for {
		list, err := l.list(ctx)
		if err == nil {
			ok, err := done(ctx, list)
			if err != nil {
				return fmt.Errorf("%s: %w", what, err)
			}
			if ok {
				return nil
			}
			if tried && again != nil {
				if err := again(ctx); err != nil {
					return fmt.Errorf("%s: %w", what, errors.Join(last, err))
				}
			}
			tried = true
			last = m.act(ctx, func(ctx context.Context) error { return act(ctx, l.conn) })
			if last == nil {
				continue // confirm it in the list
			}
			if definiteRefusal(last) {
				return fmt.Errorf("%s: %w", what, last)
			}
			l.conn = nil // this member may have gone down
		} else {
			last = err
		}
		if err := timing.Sleep(ctx, actPoll); err != nil {
			return fmt.Errorf("%s: %w (%w)", what, last, err)
		}
	}
}

// lister reads the member list, staying with a connection that works.
type lister struct {
	m     *Members
	conn  *conn
	avoid quorum.MemberID // a member to avoid
	skip  []string        // its peer URLs, once they are known
}

func (l *lister) list(ctx context.Context) ([]quorum.Listed, error) {
	if l.conn != nil {
		if list, err := l.conn.list(ctx, false); err == nil {
			return list, nil
		}
	}
	c, list, err := l.m.quorate(ctx, l.avoid, l.skip)
	l.conn = c
	for _, o := range list {
		if o.ID == l.avoid {
			l.skip = o.PeerURLs
		}
	}
	return list, err
}

// namePoll is how often AwaitName asks.
const namePoll = 100 * time.Millisecond

// AwaitName waits until the other members list the member's name. That proves that it runs
// and has written through quorum.
func (m *Members) AwaitName(ctx context.Context, id quorum.MemberID) error {
	l := lister{m: m, avoid: id}
	for {
		list, err := l.list(ctx)
		if slices.ContainsFunc(list, func(o quorum.Listed) bool { return o.ID == id && o.Name != "" }) {
			return nil
		}
		if pausing := timing.Sleep(ctx, namePoll); pausing != nil {
			return fmt.Errorf("waiting for member %s to start: %w", id, errors.Join(pausing, err))
		}
	}
}

// definiteRefusal reports whether a retry cannot help.
func definiteRefusal(err error) bool {
	if errors.As(err, new(*notAllowedError)) {
		return true
	}
	for _, e := range []error{rpctypes.ErrTooManyLearners, rpctypes.ErrMemberBadURLs, rpctypes.ErrPermissionDenied} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// quorate finds a member that can read the list through quorum. It tries the leader first
// and the going member last.
func (m *Members) quorate(ctx context.Context, going quorum.MemberID, skip []string) (*conn, []quorum.Listed, error) {
	seen := m.answering(ctx, skip)
	rank := func(s seenMember) int {
		switch s.status.MemberID {
		case going:
			return 2
		case s.status.Leader:
			return 0
		}
		return 1
	}
	slices.SortStableFunc(seen, func(x, y seenMember) int { return cmp.Compare(rank(x), rank(y)) })
	err := errors.New("no voter answers")
	for _, s := range seen {
		if s.status.Learner {
			continue
		}
		var list []quorum.Listed
		if list, err = s.conn.list(ctx, false); err == nil {
			return s.conn, list, nil
		}
	}
	return nil, nil, fmt.Errorf("member list: %w", err)
}

// seenMember is a member that answered just now.
type seenMember struct {
	target Target
	conn   *conn
	status *quorum.Status
}

// leads reports whether the member considers itself the leader.
func (s seenMember) leads() bool { return s.status.Leader == s.status.MemberID }

// answering fetches the status of all targets, except those whose peer URL is in skip.
func (m *Members) answering(ctx context.Context, skip []string) []seenMember {
	ctx, cancel := timing.WithTimeout(ctx, observeBudget, timing.SurveyTrips)
	defer cancel()
	found := make([]seenMember, len(m.targets))
	parallel.Range(m.targets, func(i int, t Target) {
		if quorum.HasURL(skip, t.PeerURL) {
			return
		}
		c, s := m.find(ctx, t, &quorum.View{Host: t.Name})
		found[i] = seenMember{t, c, s}
	})
	return slices.DeleteFunc(found, func(s seenMember) bool { return s.conn == nil })
}
