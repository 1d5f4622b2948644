package download

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

// budget is the time that one download has left for retries. It travels in the context, so
// redirects, token requests and resumptions share it. They run one after another.
type budget struct {
	patience time.Duration
	deadline time.Time
	retries  int
}

type budgetKey struct{}

// withBudget returns the context's budget, or adds a new one.
func withBudget(ctx context.Context, patience time.Duration) (context.Context, *budget) {
	if b, ok := ctx.Value(budgetKey{}).(*budget); ok {
		return ctx, b
	}
	b := &budget{patience: patience}
	b.renew()
	return context.WithValue(ctx, budgetKey{}, b), b
}

func (b *budget) renew() { b.deadline, b.retries = time.Now().Add(b.patience), 0 }

// backoff doubles from 0.5 s to 8 s at the default patience.
func (b *budget) backoff() time.Duration { return (b.patience / 120) << min(b.retries, 4) }

func (b *budget) allows(d time.Duration) bool { return d < time.Until(b.deadline) }

// wait pauses before a retry. It returns false if the budget or the context forbids one.
func (b *budget) wait(ctx context.Context, d time.Duration) bool {
	if !b.allows(d) {
		return false
	}
	b.retries++
	return timing.Sleep(ctx, d) == nil
}

func temporary(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusRequestTimeout || status >= 500
}

// retryAfter reads Retry-After as seconds or as a date. It returns 0 if there is none.
func retryAfter(h http.Header, now time.Time) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	until, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if date, err := http.ParseTime(h.Get("Date")); err == nil {
		now = date // the two clocks may differ
	}
	return max(until.Sub(now), 0)
}
