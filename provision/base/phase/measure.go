package phase

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/templates/timing"
)

// Measure is how far some work has come. The zero Measure means that no work is under way.
type Measure struct {
	What  string // a clause, such as "etcd on cp-2 fetches the database"
	Done  int64
	Total int64 // 0 if it is not known
	Items bool  // Done and Total count items, and not bytes
}

func (m Measure) format(n int64) string {
	if m.Items {
		return strconv.FormatInt(n, 10)
	}
	return units.Bytes(n)
}

func (m Measure) String() string {
	if m.Total < m.Done || m.Total == 0 {
		return fmt.Sprintf("%s: %s", m.What, m.format(m.Done))
	}
	return fmt.Sprintf("%s: %s of %s", m.What, m.format(m.Done), m.format(m.Total))
}

const (
	// firstMeasure is how long a check waits before it is measured, so that the usual short wait costs nothing.
	firstMeasure = 10 * time.Second
	measureEvery = 5 * time.Second
	// measureTimeout ends a question to a host that hangs.
	measureTimeout = 15 * time.Second
	// maxRestarts is how often work may start again from the beginning, as a snapshot does after an
	// election. From then on, it must get further than before.
	maxRestarts = 2
	// longestEstimate is exceeded only by work that has stalled.
	longestEstimate = 30 * 24 * time.Hour
)

// Follow waits for the check as long as its measure advances. It fails after patience without progress,
// with the last measure and the check's last error. The check may block for the whole work.
func Follow(ctx context.Context, patience time.Duration, c Check, measure func(context.Context) (Measure, error)) error {
	ctx, cancel := WithStallTimeout(ctx, patience, timing.SurveyTrips)
	defer cancel()
	return Wait(ctx, Tracked(c, measure))
}

// Tracked returns the check, which is measured while it blocks or fails. Each measure is shown with
// an estimate, and each advance counts as Progressed. A measure that fails is no progress.
func Tracked(c Check, measure func(context.Context) (Measure, error)) Check {
	run := c.Run
	var t *tracker
	var tracking sync.Mutex
	c.Run = func(ctx context.Context) error {
		if Ahead(ctx) || !tracking.TryLock() { // nothing waits yet, or another phase measures
			return run(ctx)
		}
		defer tracking.Unlock()
		if t == nil {
			t = &tracker{measure: measure, next: time.Now().Add(firstMeasure), seen: map[string]*course{}}
		}
		err := t.beside(ctx, run)
		if err == nil {
			activityOf(ctx).note(t, Measure{})
			t = nil
		}
		return err
	}
	return c
}

// tracker follows the measures of one wait.
type tracker struct {
	measure func(context.Context) (Measure, error)
	next    time.Time
	seen    map[string]*course // by Measure.What
}

func (t *tracker) beside(ctx context.Context, run func(context.Context) error) error {
	running, stop := context.WithCancel(ctx)
	var looking sync.WaitGroup
	looking.Go(func() {
		for Pause(running, time.Until(t.next)) && running.Err() == nil {
			t.look(running)
		}
	})
	err := run(ctx)
	stop()
	looking.Wait()
	if err != nil && !time.Now().Before(t.next) { // a check that fails at once leaves no time beside it
		t.look(ctx)
	}
	return err
}

func (t *tracker) look(ctx context.Context) {
	asking, cancel := timing.WithTimeout(ctx, measureTimeout, timing.SurveyTrips)
	defer cancel()
	m, err := t.measure(asking)
	if ctx.Err() != nil {
		return
	}
	t.next = time.Now().Add(measureEvery)
	if err != nil {
		return
	}
	activityOf(ctx).note(t, m)
	if m.What == "" {
		return
	}
	if t.seen[m.What] == nil {
		t.seen[m.What] = &course{from: m.Done, since: time.Now()}
	}
	c := t.seen[m.What]
	if c.advance(m.Done) {
		Progressed(ctx)
	}
	emit(ctx, c.event(m))
}

// course is the history of one piece of work.
type course struct {
	from     int64 // the first measure, taken at since
	since    time.Time
	best     int64
	restarts int
}

func (c *course) advance(done int64) bool {
	if done < c.best/2 && c.restarts < maxRestarts {
		*c = course{from: done, since: time.Now(), restarts: c.restarts + 1}
	}
	advanced := done > c.best
	c.best = max(c.best, done)
	return advanced
}

func (c *course) event(m Measure) Event {
	e := Event{Kind: Progress, Message: m.String()}
	var rate float64
	if took := time.Since(c.since); took > 0 && m.Done > c.from {
		rate = float64(m.Done-c.from) / took.Seconds()
	}
	if !m.Items {
		e.Transfer = &Transfer{Done: m.Done, Total: max(m.Total, m.Done), Rate: math.Ceil(rate)}
	}
	if rate > 0 && !m.Items {
		e.Message += ", " + units.Rate(rate)
	}
	if left := float64(m.Total-m.Done) / rate; rate > 0 && left > 0 && left < longestEstimate.Seconds() {
		e.Message += fmt.Sprintf(", about %s left", time.Duration(math.Ceil(left))*time.Second)
	}
	return e
}
