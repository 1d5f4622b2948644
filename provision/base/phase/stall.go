package phase

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

// activity is the progress of one stage. All its phases share it, because they wait for each other:
// a worker cannot become ready while the masters still load their databases.
type activity struct {
	mu      sync.Mutex
	last    time.Time
	current map[*tracker]Measure // the work that is under way
}

type (
	activityKey struct{}
	limitKey    struct{}
)

func activityOf(ctx context.Context) *activity {
	a, _ := ctx.Value(activityKey{}).(*activity)
	return a
}

func withActivity(ctx context.Context) context.Context {
	if activityOf(ctx) != nil {
		return ctx
	}
	return context.WithValue(ctx, activityKey{}, &activity{current: map[*tracker]Measure{}})
}

// Progressed restarts the stall timeouts of the running stage, which include those of its gates.
// Call it only for work that has an end, or no wait would ever fail.
func Progressed(ctx context.Context) {
	if a := activityOf(ctx); a != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.last = time.Now()
	}
}

// note records what t sees. The zero Measure means that its work has ended.
func (a *activity) note(t *tracker, m Measure) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.current[t] = m
	if m.What == "" {
		delete(a.current, t)
	}
}

func (a *activity) state() (last time.Time, work []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for m := range maps.Values(a.current) {
		work = append(work, m.String())
	}
	slices.Sort(work)
	return a.last, slices.Compact(work)
}

// WithStallTimeout is timing.WithTimeout for work that grows with the data. The context ends with
// context.DeadlineExceeded once nothing has progressed for d. It adds no Deadline.
func WithStallTimeout(ctx context.Context, d time.Duration, trips int) (context.Context, context.CancelFunc) {
	ctx = withActivity(ctx)
	ending, end := context.WithCancelCause(ctx)
	l := &stallLimit{Context: ctx, ending: ending}
	patience := timing.Allow(ctx, d, trips)
	go func() {
		timer := time.NewTimer(patience)
		defer timer.Stop()
		for {
			select {
			case <-ending.Done():
				return
			case <-timer.C:
			}
			last, work := activityOf(ctx).state()
			left := patience - time.Since(last)
			if left <= 0 {
				end(&stallError{patience: patience, work: work})
				return
			}
			timer.Reset(left)
		}
	}()
	return l, func() { end(nil) }
}

// stallLimit takes its values from the parent, and not from ending. So derived contexts copy the
// error of its Err method, instead of ending's context.Canceled.
type stallLimit struct {
	context.Context
	ending context.Context
}

func (l *stallLimit) Done() <-chan struct{} { return l.ending.Done() }

func (l *stallLimit) Err() error {
	err := l.ending.Err()
	if err != nil && l.own() != nil {
		return context.DeadlineExceeded
	}
	return err
}

func (l *stallLimit) Value(key any) any {
	if key == (limitKey{}) {
		return l
	}
	return l.Context.Value(key)
}

// own returns why this limit has expired, or nil.
func (l *stallLimit) own() *stallError {
	stall, _ := errors.AsType[*stallError](context.Cause(l.ending))
	return stall
}

// stallOf returns the stall that has ended ctx, or nil.
func stallOf(ctx context.Context) *stallError {
	l, limited := ctx.Value(limitKey{}).(*stallLimit)
	if !limited || ctx.Err() == nil {
		return nil
	}
	if stall := l.own(); stall != nil {
		return stall
	}
	return stallOf(l.Context)
}

// stallError names the work that has stopped advancing.
type stallError struct {
	patience time.Duration
	work     []string
}

func (e *stallError) Error() string {
	return fmt.Sprintf("no progress for %s: %s", e.patience.Round(time.Second), strings.Join(e.work, "; "))
}

// NameStall adds to err the work that has stalled, if that is what ended ctx. Wait does so itself.
func NameStall(ctx context.Context, err error) error {
	stall := stallOf(ctx)
	if _, named := errors.AsType[*stallError](err); err == nil || named || stall == nil || len(stall.work) == 0 {
		return err
	}
	return fmt.Errorf("%w; %w", stall, err)
}
