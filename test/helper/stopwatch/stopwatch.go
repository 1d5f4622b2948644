package stopwatch

import (
	"context"
	"testing"
	"time"
)

// Within fails the test unless f returns within limit. The time that Stalls measures does not count.
func Within(t testing.TB, limit time.Duration, what string, f func()) {
	t.Helper()
	within(t, limit, what, time.After, f)
}

// WithinAfter is Within for the work that prepare returns. The time of prepare does not count.
func WithinAfter(t testing.TB, limit time.Duration, what string, prepare func() (f func())) {
	t.Helper()
	Within(t, limit, what, prepare())
}

// Stalls runs f, and returns for how long a busy machine has kept this process from running meanwhile.
// A wait in f is no stall.
func Stalls(f func()) time.Duration {
	_, stalled := measure(time.After, f)
	return stalled
}

// WithTimeout returns a context that ends once this process has had limit to run. It has no deadline to ask for.
func WithTimeout(limit time.Duration) (context.Context, context.CancelFunc) {
	return withTimeout(limit, time.After)
}

func withTimeout(limit time.Duration, after timer) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for left := limit; left > 0 && ctx.Err() == nil; {
			took, stalled := measure(after, func() {
				select {
				case <-ctx.Done():
				case <-time.After(left):
				}
			})
			left -= max(took-stalled, nap)
		}
	}()
	return ctx, cancel
}

// timer is time.After, or one that a test makes late.
type timer func(time.Duration) <-chan time.Time

func within(t testing.TB, limit time.Duration, what string, after timer, f func()) {
	t.Helper()
	if took, stalled := measure(after, f); took-stalled > limit {
		t.Errorf("%s took %s, with stalls of %s; want %s at most", what, took, stalled, limit)
	}
}

const (
	nap = 5 * time.Millisecond
	// slack is how late a timer may be on an idle machine.
	slack = 2 * time.Millisecond
)

// measure takes naps beside f, and adds up how late they end.
func measure(after timer, f func()) (took, stalled time.Duration) {
	began, done, total := time.Now(), make(chan struct{}), make(chan time.Duration, 1)
	go func() {
		var sum time.Duration
		for last, ended := began, false; !ended; last = time.Now() {
			select {
			case <-done:
				ended = true
			case <-after(nap):
			}
			if late := time.Since(last) - nap; late > slack {
				sum += late
			}
		}
		total <- sum
	}()
	func() {
		defer close(done) // f may end its goroutine with t.Fatal
		f()
	}()
	stalled = <-total
	return time.Since(began), stalled
}
