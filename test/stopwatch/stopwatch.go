package stopwatch

import (
	"testing"
	"time"
)

// Within fails the test unless f returns within limit.
func Within(t testing.TB, limit time.Duration, what string, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took > limit {
		t.Errorf("%s took %s, want %s at most", what, took, limit)
	}
}

// WithinAfter is Within for the work that prepare returns. The time of prepare does not count.
func WithinAfter(t testing.TB, limit time.Duration, what string, prepare func() (f func())) {
	t.Helper()
	Within(t, limit, what, prepare())
}
