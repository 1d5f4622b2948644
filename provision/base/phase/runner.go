package phase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/templates/timing"
)

// The default polling interval grows from pollEvery to maxPollInterval as a wait goes on.
// On average this lengthens a long wait by 1 %.
const (
	pollEvery       = 250 * time.Millisecond
	maxPollInterval = 3 * time.Second
)

// poll returns the pause before the next attempt, given the time waited so far.
func (c Check) poll(waited time.Duration) time.Duration {
	if c.Every > 0 {
		return c.Every
	}
	return min(max(pollEvery, waited/50), maxPollInterval)
}

// undoBudget limits Undo, which ignores the operator's interrupt.
const undoBudget = 2 * time.Minute

// Runner walks a workflow.
type Runner struct {
	// Events receives what happens, from several goroutines at once but one
	// call at a time. nil is allowed.
	Events func(Event)
	// Stop is called once, when Run starts. Closing its channel stops the run at the
	// next safe point: a running Do finishes, nothing new starts, and Run returns a
	// *StoppedError. nil is allowed.
	Stop func() <-chan struct{}
	// Dropouts is nil if every failure ends the run.
	Dropouts Dropouts

	stop    <-chan struct{}
	leftOut map[string]error // as of the running stage's start

	mu       sync.Mutex
	tally    Tally
	progress runProgress
}

// Tally counts how phases ended.
type Tally struct {
	Changed int // Do ran and its gate passed
	Skipped int // the effect was already there
}

// Tally is the count so far.
func (r *Runner) Tally() Tally {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tally
}

// Error says which phase stopped a workflow, and in which part of it.
type Error struct {
	Phase string // Phase.ID
	Part  string // "done", "needs", "do", "gate" or "undo"
	Err   error
}

func (e *Error) Error() string {
	host, _, _ := strings.Cut(e.Phase, ": ")
	return e.Phase + ": " + strings.TrimPrefix(e.Err.Error(), host+": ") // name the host only once
}

func (e *Error) Unwrap() error { return e.Err }

// Run walks the stages in order and stops after the first one that fails. In a
// parallel stage a failure ends only its own chain, and all errors are returned.
func (r *Runner) Run(ctx context.Context, stages []Stage) error {
	r.emit(Event{Kind: Workflow, Stages: plannedStages(stages)})
	defer r.watchStop()()
	for _, s := range stages {
		if err := ctx.Err(); err != nil {
			return err
		}
		r.announceLeftOut()
		err := r.runStage(withActivity(ctx), s)
		if errors.Is(err, errStopped) {
			return r.progress.error(stages)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// runStage returns errStopped only when nothing else went wrong.
func (r *Runner) runStage(ctx context.Context, s Stage) error {
	if !s.Parallel {
		for i := range s.Phases {
			if err := r.runPhase(ctx, &s.Phases[i]); err != nil {
				return err
			}
		}
		return nil
	}
	errs := make([]error, len(s.Phases))
	parallel.Range(s.chains(), func(_ int, chain []int) {
		for _, i := range chain {
			if errs[i] = r.runPhase(ctx, &s.Phases[i]); errs[i] != nil {
				return
			}
		}
	})
	stopped := slices.Contains(errs, errStopped)
	if excused(ctx, r.Dropouts, s, errs) {
		errs = nil
	}
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == errStopped })
	if err := Join(errs...); err != nil || !stopped {
		return err
	}
	return errStopped
}

// Join combines the non-nil errors, one per line. errors.As and errors.Is see all of them.
func Join(errs ...error) error {
	all := &multierror.Error{ErrorFormat: func(errs []error) string {
		lines := make([]string, len(errs))
		for i, err := range errs {
			lines[i] = err.Error()
		}
		return strings.Join(lines, "\n")
	}}
	for _, err := range errs {
		if err != nil {
			all = multierror.Append(all, err)
		}
	}
	return all.ErrorOrNil()
}

// runPhase runs one phase. Its final event is Failed unless the gate passes or the run stops.
func (r *Runner) runPhase(ctx context.Context, p *Phase) (err error) {
	if r.stopping() {
		return errStopped
	}
	if r.leftOut[p.Host] != nil {
		return nil
	}
	began := time.Now()
	say := func(e Event) {
		e.Phase, e.Host, e.Elapsed = p.Name, p.Host, units.Seconds(time.Since(began))
		r.emit(e)
	}
	ctx, sent := withMeter(withEmitter(ctx, say), func(t Transfer) { say(Event{Kind: Progress, Transfer: &t}) })
	outcome, part := Failed, ""
	defer func() {
		message := ""
		if err != nil {
			message = err.Error()
		}
		if err == errStopped {
			outcome, message = Stopped, part
			r.recordStop(p, part)
		}
		say(Event{Kind: outcome, Message: message, Transfer: sent.sum()})
	}()
	r.emit(Event{Kind: Started, Phase: p.Name, Host: p.Host})

	done := p.Do == nil
	if p.Done != nil && !done {
		if done, err = r.done(ctx, p); err != nil {
			part = BeforeDo
			return err
		}
	}
	if !done {
		if err := r.act(ctx, p); err != nil {
			part = BeforeDo
			return err
		}
	}
	if err := r.gate(ctx, p, done); err != nil {
		if part = AfterDo; done {
			part = WhileChecking
		}
		return err
	}
	outcome = r.count(p, done)
	return nil
}

func (r *Runner) done(ctx context.Context, p *Phase) (bool, error) {
	ctx, cancel := r.stoppableContext(checking(withIdle(ctx), true), 0)
	defer cancel()
	done, err := p.Done(ctx)
	for began := time.Now(); r.mayPass(err) && time.Since(began) < hiccup && Pause(ctx, time.Second); {
		Await(ctx, "an answer: "+err.Error())
		done, err = p.Done(ctx)
	}
	if err != nil {
		return false, r.stoppedOr(ctx, &Error{p.ID(), "done", err})
	}
	return done, nil
}

// hiccup is how long Done is asked again after a transient error.
const hiccup = time.Minute

// transient marks the error of a server that may only be busy.
type transient interface {
	error
	Transient()
}

// mayPass reports whether the run's own changes may have caused the error. Before the first one, a run fails at once.
func (r *Runner) mayPass(err error) bool {
	_, is := errors.AsType[transient](err)
	return is && r.Tally().Changed > 0
}

func (r *Runner) act(ctx context.Context, p *Phase) error {
	endReadings(ctx)
	if err := r.needs(ctx, p); err != nil {
		return err
	}
	if r.stopping() { // last chance: a stop never interrupts Do
		return errStopped
	}
	if err := p.Do(ctx); err != nil {
		return &Error{p.ID(), "do", r.undo(ctx, p, err)}
	}
	return nil
}

// needs checks each prerequisite once, within DefaultGateTimeout in total.
func (r *Runner) needs(ctx context.Context, p *Phase) error {
	ctx, stop := r.stoppableContext(checking(ctx, true), 0)
	defer stop()
	ctx, cancel := timing.WithTimeout(ctx, DefaultGateTimeout, timing.StepTrips)
	defer cancel()
	for _, c := range p.Needs {
		if err := c.Run(ctx); err != nil {
			return r.stoppedOr(ctx, &Error{p.ID(), "needs", fmt.Errorf("%s: %w", c.Name, err)})
		}
	}
	return nil
}

func (r *Runner) undo(ctx context.Context, p *Phase, cause error) error {
	if p.Undo == nil {
		return cause
	}
	emit(ctx, Event{Kind: Undoing, Message: cause.Error()})
	ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), undoBudget, timing.StepTrips)
	defer cancel()
	if err := p.Undo(ctx); err != nil {
		return errors.Join(cause, fmt.Errorf("roll back: %w", err))
	}
	return cause
}

// gate polls the phase's gate. After a stop request, a change that was just made
// still gets stopGrace to pass.
func (r *Runner) gate(ctx context.Context, p *Phase, skipped bool) error {
	grace := stopGrace
	if skipped {
		ctx, grace = withIdle(ctx), 0
	}
	ctx, stop := r.stoppableContext(checking(ctx, true), grace)
	defer stop()
	ctx, cancel := WithStallTimeout(ctx, p.gateTimeout(), timing.StepTrips)
	defer cancel()
	for _, c := range p.Gate {
		if err := Wait(ctx, c); err != nil {
			return r.stoppedOr(ctx, &Error{p.ID(), "gate", err})
		}
	}
	return nil
}

func (p *Phase) gateTimeout() time.Duration {
	if p.GateTimeout == 0 {
		return DefaultGateTimeout
	}
	return p.GateTimeout
}

func (r *Runner) count(p *Phase, skipped bool) EventKind {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.ended = append(r.progress.ended, p)
	if skipped {
		r.tally.Skipped++
		return Skipped
	}
	r.tally.Changed++
	return Finished
}

// Notify reports a notice that belongs to no phase.
func (r *Runner) Notify(text string) { r.emit(Event{Kind: Notice, Message: text}) }

func (r *Runner) emit(e Event) {
	if r.Events == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e.Time = time.Now().UTC()
	r.Events(e)
}

// remindEvery is how often an unchanged wait is reported again. A display that
// shows only long waits has skipped the first report.
const remindEvery = 3 * time.Second

// Wait polls the check until it passes, gives a final answer, or the context
// ends; the error then carries the last thing seen.
func Wait(ctx context.Context, c Check) error {
	began := time.Now()
	var said string
	var at time.Time
	var last error
	for {
		err := c.Run(ctx)
		var final *finalError
		if err != nil && last != nil && ctx.Err() != nil && (errors.Is(err, ctx.Err()) || !errors.As(err, &final)) {
			err = last // the deadline has cut this attempt short, whatever it says
		}
		if err == nil || errors.As(err, &final) {
			return NameStall(ctx, err)
		}
		last = err
		if text := c.Name + ": " + err.Error(); ctx.Err() == nil && (text != said || time.Since(at) >= remindEvery) {
			Await(ctx, text)
			said, at = text, time.Now()
		}
		if !Pause(ctx, c.poll(time.Since(began))) {
			return NameStall(ctx, fmt.Errorf("waiting for %s: %w; last seen: %w", c.Name, ctx.Err(), err))
		}
	}
}

type finalError struct{ err error }

func (e *finalError) Error() string { return e.err.Error() }

func (e *finalError) Unwrap() error { return e.err }

// Final marks an error as permanent, so Wait stops polling.
func Final(err error) error {
	if err == nil {
		return nil
	}
	return &finalError{err}
}
