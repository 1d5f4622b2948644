package stopwatch

import (
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// verdict notes a failure instead of failing the test.
type verdict struct {
	testing.TB
	failed bool
}

func (v *verdict) Errorf(string, ...any) { v.failed = true }

func TestOnlyLateWorkFails(t *testing.T) {
	for takes, fails := range map[time.Duration]bool{time.Second: false, time.Second + 1: true} {
		fakeclock.Run(t, func(t *testing.T) {
			got := &verdict{TB: t}
			WithinAfter(got, time.Second, "the work", func() func() {
				time.Sleep(time.Hour)
				return func() { time.Sleep(takes) }
			})
			if got.failed != fails {
				t.Errorf("work of %s: failed %t", takes, got.failed)
			}
		})
	}
}

// The machine lets the process run for only a quarter of the time.
func TestStallsDoNotCountButWaitsDo(t *testing.T) {
	busy := func(d time.Duration) <-chan time.Time { return time.After(4 * d) }
	for takes, fails := range map[time.Duration]bool{3900 * time.Millisecond: false, 4100 * time.Millisecond: true} {
		fakeclock.Run(t, func(t *testing.T) {
			got := &verdict{TB: t}
			within(got, time.Second, "the work", busy, func() { time.Sleep(takes) })
			if got.failed != fails {
				t.Errorf("work of %s: failed %t", takes, got.failed)
			}
		})
	}
}

func TestATimeoutLeavesOutStalls(t *testing.T) {
	for slowness, want := range map[int64]time.Duration{1: time.Second, 4: 4 * time.Second} {
		fakeclock.Run(t, func(t *testing.T) {
			began := time.Now()
			busy := func(d time.Duration) <-chan time.Time { return time.After(time.Duration(slowness) * d) }
			ctx, cancel := withTimeout(time.Second, busy)
			defer cancel()
			<-ctx.Done()
			if took := time.Since(began); (took - want).Abs() > want/20 {
				t.Errorf("at 1/%d of the speed, the context ended after %s, want %s", slowness, took, want)
			}
		})
	}
}
