package sshhost

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

// Six queries of 40 ms each queue for a shell whose login takes 100 ms.
func TestAQueueThatMovesNeedsAnotherLoginOnlyFromFarAway(t *testing.T) {
	for roundTrip, wantMore := range map[time.Duration]bool{time.Millisecond: false, 300 * time.Millisecond: true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, l := timing.WithLink(t.Context()), newLimiter(maxSessions)
			timing.LinkOf(ctx).Record("w-1", roundTrip)
			var logins atomic.Int32
			open := func() (*rootShell, error) {
				logins.Add(1)
				time.Sleep(100 * time.Millisecond)
				return &rootShell{login: 100 * time.Millisecond}, nil
			}
			var queries sync.WaitGroup
			for range 6 {
				queries.Go(func() {
					shell, err := l.shell(ctx, open)
					if err != nil {
						t.Error(err)
						return
					}
					time.Sleep(40 * time.Millisecond)
					l.putIdle(shell)
				})
			}
			queries.Wait()
			time.Sleep(time.Second) // a login may still be under way
			if n := logins.Load(); n > 1 != wantMore {
				t.Errorf("at a round trip of %s: %d logins", roundTrip, n)
			}
		})
	}
}
