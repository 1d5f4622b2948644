package phase

import (
	"context"
	"sync"
	"sync/atomic"
)

// readings are what the hosts have answered since the last change or wait. A survey, a plan and a
// look-ahead that follow each other share them, so that each question crosses the link once.
type readings struct {
	known sync.Map    // of *reading
	over  atomic.Bool // a phase has begun its change
}

type reading[T any] struct {
	known chan struct{}
	value T
	err   error
	void  bool // its caller gave up
}

type (
	readingsKey struct{}
	reusingKey  struct{}
)

func readingsOf(ctx context.Context) *readings {
	r, _ := ctx.Value(readingsKey{}).(*readings)
	return r
}

// WithReadings returns a context that keeps the answers of AskOnce, unless ctx already does. Only
// callers that say so, with Reusing, take part.
func WithReadings(ctx context.Context) context.Context {
	if r := readingsOf(ctx); r != nil && !r.over.Load() {
		return ctx
	}
	return context.WithValue(ctx, readingsKey{}, &readings{})
}

// Reusing returns a context for work that is content with an earlier answer, as long as nothing
// has been changed or waited for since.
func Reusing(ctx context.Context) context.Context { return context.WithValue(ctx, reusingKey{}, true) }

// Reuses reports whether AskOnce shares answers.
func Reuses(ctx context.Context) bool {
	r := readingsOf(ctx)
	return r != nil && !r.over.Load() && ctx.Value(reusingKey{}) != nil
}

// Forget drops the answers that ctx keeps.
func Forget(ctx context.Context) {
	if r := readingsOf(ctx); r != nil {
		r.known.Clear()
	}
}

// endReadings makes all later questions go to the hosts.
func endReadings(ctx context.Context) {
	if r := readingsOf(ctx); r != nil {
		r.over.Store(true)
		r.known.Clear()
	}
}

// AskOnce calls ask. While ctx reuses answers, all callers with the same comparable key share the
// first call's result, which they must not modify.
func AskOnce[T any](ctx context.Context, key any, ask func() (T, error)) (T, error) {
	for Reuses(ctx) {
		all, own := readingsOf(ctx), &reading[T]{known: make(chan struct{})}
		stored, asked := all.known.LoadOrStore(key, own)
		if !asked {
			own.value, own.err = ask()
			if own.void = own.err != nil && ctx.Err() != nil; own.void {
				all.known.CompareAndDelete(key, own)
			}
			close(own.known)
			return own.value, own.err
		}
		r := stored.(*reading[T])
		select {
		case <-r.known:
		case <-ctx.Done():
		}
		if err := ctx.Err(); err != nil {
			var none T
			return none, err
		}
		if !r.void {
			return r.value, r.err
		}
	}
	return ask()
}
