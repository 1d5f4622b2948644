package sshhost

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// greetingPoll is how often a dial that nobody waits for is checked for progress.
const greetingPoll = 50 * time.Millisecond

// dialAgain replaces a lost connection. A login may take longer than its caller has, so it goes on
// for the next caller: otherwise a poll with a short limit would start it over for ever. The dial of
// a silent host ends with its caller, because a new one finds a returning host sooner.
func (h *SSH) dialAgain(ctx context.Context, ended chan struct{}) (*link, error) {
	var greeted atomic.Bool
	dialing, cancel := context.WithCancel(host.WhenGreeted(context.WithoutCancel(ctx), func() { greeted.Store(true) }))
	h.mu.Lock()
	h.redial = cancel
	h.mu.Unlock()
	var l *link
	var err error
	began, over := time.Now(), make(chan struct{})
	go func() {
		defer close(over)
		defer cancel()
		l, err = h.dial(dialing, ended)
	}()
	select {
	case <-over:
		return l, err
	case <-ctx.Done():
	}
	go func() {
		for line := timing.LinkOf(ctx); !greeted.Load() && phase.Pause(dialing, greetingPoll); {
			if !greeted.Load() && time.Since(line.OpenSince(began)) > line.Allow(greetingPoll, timing.HandshakeTrips) {
				cancel()
			}
		}
	}()
	return nil, &host.UnreachableError{Host: h.cfg.Name, Address: h.cfg.HostPort(), Err: ctx.Err()}
}
