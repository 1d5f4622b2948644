package etcd

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// hedge is the head start of a host's own connection over those through other hosts.
const hedge = 500 * time.Millisecond

// answer is the result of one attempt to reach a member.
type answer struct {
	conn    *conn
	status  *quorum.Status
	attempt quorum.Attempt
}

// find connects to a target's member. The host's own connection gets a head start. Then
// all other hosts try at once, which tells "SSH is down" from "etcd is down". Their result
// is used if the own connection fails, or is still slow after the certificate was read: a
// distant or busy host needs a second to log in. A ghost has no host, so only the others
// try.
func (m *Members) find(ctx context.Context, t Target, v *quorum.View) (*conn, *quorum.Status) {
	own := make(chan answer, 1)
	ownDone := t.Dial == nil
	start := timing.LinkOf(ctx).Allow(hedge, timing.HandshakeTrips)
	if ownDone || m.wasDown(t.PeerURL) {
		start = 0
	}
	if !ownDone {
		go func() { own <- m.try(ctx, t.ClientURL, t) }()
	}
	late := m.late(ctx, t, start)
	timer := time.NewTimer(start)
	defer timer.Stop()
	select {
	case a := <-own:
		if a.conn != nil {
			return a.conn, a.status
		}
		ownDone = true
		v.Attempts = append(v.Attempts, a.attempt)
		if o := a.attempt.Outcome; o == quorum.Refused || o == quorum.Rejected {
			return nil, nil // its own host's answer is conclusive
		}
	case <-timer.C:
	}
	others, asked := m.askOthers(ctx, t)
	peers := m.askPeerPort(ctx, t)
	var seen *answer // by another host
	isLate := false
	for asked > 0 || !ownDone {
		select {
		case a := <-own:
			ownDone = true
			if a.conn != nil {
				return a.conn, a.status
			}
			v.Attempts = append(v.Attempts, a.attempt)
		case a := <-others:
			asked--
			if a.conn == nil {
				v.Attempts = append(v.Attempts, a.attempt)
			} else if seen == nil {
				seen = &a
			}
		case <-late:
			late, isLate = nil, true
		}
		if seen == nil || !ownDone && !isLate {
			continue
		}
		if !ownDone {
			v.Attempts = append(v.Attempts, quorum.Attempt{Via: t.Name, Outcome: quorum.TimedOut, Err: "slow or down"})
		}
		v.Via = seen.attempt.Via
		return seen.conn, seen.status
	}
	v.PeerCluster = <-peers
	return nil, nil
}

// late returns a channel that closes patience after the host's certificate has been read.
func (m *Members) late(ctx context.Context, t Target, patience time.Duration) <-chan struct{} {
	late := make(chan struct{})
	go func() {
		defer close(late)
		if t.Dial != nil {
			_, _ = m.clientTLS(ctx, t) // the own connection reports this error
			_ = timing.Sleep(ctx, patience)
		}
	}()
	return late
}

func (m *Members) try(ctx context.Context, url string, via Target) answer {
	c, s, a := m.reach(ctx, url, via)
	return answer{c, s, a}
}

// askOthers looks for t's member from all other hosts at once.
func (m *Members) askOthers(ctx context.Context, t Target) (<-chan answer, int) {
	others := make(chan answer, len(m.targets))
	asked := 0
	for _, via := range m.targets {
		if via.Name == t.Name || via.Dial == nil {
			continue
		}
		asked++
		go func() { others <- m.try(ctx, t.remoteURL(), via) }()
	}
	return others, asked
}
