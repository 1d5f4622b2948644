package phase

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

// LookAhead returns the stages for a run that will probably change nothing. While the first stage
// runs, the Done and the Gate of all later phases are asked side by side. Each phase then takes its
// answers, and their events, in its turn.
//
// Only "done" and "passed at once" are ever taken. The first phase that gets another answer ends the
// look-ahead, and so does a host that d leaves out: from then on everything is asked afresh and in
// turn. So no answer outlives a change, and none leads to one.
//
// It also ends when a check of the first stage has taken patience: a slow host that gets all questions
// at once would not answer that check in time.
//
// A Done or a check may depend on memory that a Local phase fills, but on no other phase's. The
// caller must call end after the run.
func LookAhead(stages []Stage, d Dropouts, patience time.Duration) (_ []Stage, end func()) {
	l := &lookAhead{patience: patience, dropouts: d, leftOut: len(leftOut(d))}
	stages = slices.Clone(stages)
	var local *answer
	for n := range stages {
		before := local
		stages[n].Phases = slices.Clone(stages[n].Phases)
		for i := range stages[n].Phases {
			p := &stages[n].Phases[i]
			if n == 0 {
				l.askInTurn(p)
			} else if done := l.askAhead(p, before); p.Local {
				local = done
			}
		}
	}
	return stages, l.end
}

type lookAhead struct {
	patience time.Duration
	dropouts Dropouts
	leftOut  int // at the start
	answers  []*answer

	begun  sync.Once
	cancel context.CancelFunc // nil if it ended before it began
	ended  atomic.Bool
	asking sync.WaitGroup
}

// answer is the outcome of one Done or check.
type answer struct {
	after *answer // must be yes before this one is asked; may be nil
	ask   func(context.Context) bool
	known chan struct{}
	yes   bool

	mu     sync.Mutex
	events []Event
}

// askInTurn makes p begin the look-ahead, and end it unless p passes unchanged.
func (l *lookAhead) askInTurn(p *Phase) {
	never := &answer{known: make(chan struct{})}
	close(never.known)
	l.takeDone(p, never)
	p.Gate = slices.Clone(p.Gate)
	for i, c := range p.Gate {
		p.Gate[i].Run = func(ctx context.Context) error {
			l.begin(ctx)
			slow, cancel := timing.WithTimeout(context.WithoutCancel(ctx), l.patience, timing.SurveyTrips)
			defer cancel()
			defer context.AfterFunc(slow, l.end)()
			err := c.Run(ctx)
			if err != nil {
				l.end()
			}
			return err
		}
	}
}

// askAhead makes p take the look-ahead's answers, and returns that of its Done.
func (l *lookAhead) askAhead(p *Phase, after *answer) *answer {
	own := *p
	done := l.expect(after, func(ctx context.Context) bool {
		if own.Do == nil || own.Done == nil {
			return own.Do == nil
		}
		is, err := own.Done(ctx)
		return is && err == nil
	})
	l.takeDone(p, done)
	p.Gate = slices.Clone(p.Gate)
	for i, c := range own.Gate {
		passed := l.expect(done, func(ctx context.Context) bool {
			ctx, cancel := timing.WithTimeout(ctx, own.gateTimeout(), timing.StepTrips)
			defer cancel()
			return c.Run(ctx) == nil
		})
		p.Gate[i].Run = func(ctx context.Context) error {
			if l.take(ctx, passed) {
				return nil
			}
			return c.Run(ctx)
		}
	}
	return done
}

// takeDone gives a Done to every phase with a Do, so that the look-ahead has ended before its Needs.
func (l *lookAhead) takeDone(p *Phase, a *answer) {
	done := p.Done
	if p.Do == nil {
		return
	}
	p.Done = func(ctx context.Context) (bool, error) {
		if yes := l.take(ctx, a); yes || done == nil {
			return yes, nil
		}
		return done(ctx)
	}
}

func (l *lookAhead) expect(after *answer, ask func(context.Context) bool) *answer {
	a := &answer{after: after, ask: ask, known: make(chan struct{})}
	l.answers = append(l.answers, a)
	return a
}

func (l *lookAhead) begin(ctx context.Context) {
	l.begun.Do(func() {
		// It outlives the phase that begins it.
		ctx, l.cancel = context.WithCancel(context.WithValue(Reusing(WithReadings(withIdle(checking(context.WithoutCancel(ctx), true)))), aheadKey{}, l))
		for _, a := range l.answers {
			l.asking.Go(func() { a.find(ctx) })
		}
	})
}

// end returns when nothing is asked any more, so that no phase runs beside its own questions.
func (l *lookAhead) end() {
	l.ended.Store(true)
	l.begun.Do(func() {})
	if l.cancel != nil {
		l.cancel()
	}
	l.asking.Wait()
}

// take waits for an answer. It emits the events of a yes; anything else ends the look-ahead.
func (l *lookAhead) take(ctx context.Context, a *answer) bool {
	l.begin(ctx)
	if !l.holds() || !a.await(ctx) || !l.holds() {
		l.end()
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, e := range a.events {
		emit(ctx, e)
	}
	return true
}

func (l *lookAhead) holds() bool { return !l.ended.Load() && len(leftOut(l.dropouts)) == l.leftOut }

func (a *answer) await(ctx context.Context) bool {
	select {
	case <-a.known:
		return a.yes && ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// find gives up on a question that starts to wait. The phase waits in its turn, where the operator sees it.
func (a *answer) find(ctx context.Context) {
	defer close(a.known)
	if a.after != nil && !a.after.await(ctx) {
		return
	}
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	a.yes = a.ask(withEmitter(ctx, func(e Event) {
		if e.Kind == Waiting {
			giveUp()
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		a.events = append(a.events, e)
	})) && ctx.Err() == nil
}

type aheadKey struct{}

// Ahead reports whether LookAhead asks, before the phase's turn. The answer may be dropped, so the
// caller must keep nothing of it.
func Ahead(ctx context.Context) bool { return ctx.Value(aheadKey{}) != nil }
