package stopwatch

import (
	"testing"
	"time"
)

const tries = 4

// Within fails the test unless f returns within limit, in one of a few tries. A busy machine only
// ever adds time, and not in every try. A wait in the code under test does.
func Within(t testing.TB, limit time.Duration, what string, f func()) {
	t.Helper()
	WithinAfter(t, limit, what, func() func() { return f })
}

// WithinAfter is Within for work that needs a new start for each try. The time of prepare does not count.
func WithinAfter(t testing.TB, limit time.Duration, what string, prepare func() (f func())) {
	t.Helper()
	var took []time.Duration
	for range tries {
		f := prepare()
		began := time.Now()
		f()
		if took = append(took, time.Since(began)); took[len(took)-1] <= limit {
			return
		}
	}
	t.Errorf("%s took %s, want %s at most", what, took, limit)
}
