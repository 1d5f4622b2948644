package sshhost

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// Epoch implements Lock.
func (d *heldLock) Epoch() string { return d.epoch }

// Raise implements Lock.
func (d *heldLock) Raise(ctx context.Context, epoch string) error {
	name := d.h.cfg.Name
	ctx, cancel := timing.WithTimeout(ctx, raiseTimeout+lockTimeout, timing.CallTrips)
	defer cancel()
	d.mu.Lock()
	d.raised = epoch
	d.mu.Unlock()
	d.requests <- "raise " + epoch
	select {
	case answer := <-d.answers:
		if what, working := strings.CutPrefix(answer, "working "); working {
			return &host.WorkingError{Host: name, What: what}
		}
		if answer != "raised" {
			return fmt.Errorf("%s: raise the epoch: %w", name, host.ErrConnectionLost)
		}
	case <-ctx.Done():
		return fmt.Errorf("%s: raise the epoch: %w", name, ctx.Err())
	}
	d.h.fence.Store(&fence{dir: d.h.lockDir, epoch: epoch, before: d.hooks.Before, fenced: d.markFenced})
	return nil
}

// Fresh implements Lock. It checks both clocks: the monotonic clock stops during suspend,
// and the wall clock can be set back.
func (d *heldLock) Fresh() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fenced {
		return false
	}
	now := time.Now()
	awake, wall := now.Sub(d.lastAck), now.Round(0).Sub(d.lastAck.Round(0))
	return max(awake, wall) < d.h.lockExpiry-d.h.lockExpiry/beatsToExpiry
}

// Note implements Lock.
func (d *heldLock) Note(n int, line string, sync bool) {
	d.mu.Lock()
	d.notes = append(d.notes, note{n: n, line: line, sync: sync})
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default: // already signalled
	}
}

// Flush implements Lock.
func (d *heldLock) Flush(ctx context.Context) error {
	for {
		d.mu.Lock()
		left := len(d.notes)
		d.mu.Unlock()
		if left == 0 {
			return nil
		}
		if !phase.Pause(ctx, flushPoll) {
			return fmt.Errorf("%s: %d lines of the journal were not written: %w", d.h.cfg.Name, left, ctx.Err())
		}
	}
}

const flushPoll = 5 * time.Millisecond

// Release implements Lock.
func (d *heldLock) Release() {
	d.stop()
	<-d.ended
}
