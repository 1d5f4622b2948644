package phase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// stopGrace is how long the gate of a change that was just made is still
// polled after a stop was asked for.
const stopGrace = 5 * time.Second

// The points at which a phase can stop. A stop never interrupts Do.
const (
	BeforeDo      = "before its change"
	AfterDo       = "after its change, before that was proven"
	WhileChecking = "while it only looked"
)

// errStopped signals a stop inside the runner.
var errStopped = errors.New("stopped")

// StoppedError describes how far a run got before the operator stopped it.
type StoppedError struct {
	Ended []string          // IDs of the phases that passed their gates
	At    map[string]string // ID -> part: the phases that were under way
	Left  []string          // IDs of the phases that did not start
	text  string
}

func (e *StoppedError) Error() string { return e.text }

// runProgress tracks a run's progress; guarded by Runner.mu.
type runProgress struct {
	ended []*Phase
	at    []stop
}

type stop struct {
	phase *Phase
	part  string
}

func (r *Runner) recordStop(p *Phase, part string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.progress.at = append(r.progress.at, stop{p, part})
}

func (s runProgress) error(stages []Stage) *StoppedError {
	e := &StoppedError{At: map[string]string{}}
	begun := slices.Clone(s.ended)
	for _, at := range s.at {
		begun = append(begun, at.phase)
		e.At[at.phase.ID()] = at.part
	}
	var left []*Phase
	for _, st := range stages {
		for i := range st.Phases {
			if p := &st.Phases[i]; !slices.Contains(begun, p) {
				left = append(left, p)
			}
		}
	}
	e.Ended, e.Left = ids(s.ended), ids(left)
	var b strings.Builder
	b.WriteString("stopped at a safe point\nended:   " + brief(s.ended))
	for _, at := range s.at {
		fmt.Fprintf(&b, "\nstopped: %s, %s", at.phase.ID(), at.part)
	}
	b.WriteString("\nleft:    " + brief(left))
	e.text = b.String()
	return e
}

func ids(phases []*Phase) []string {
	all := make([]string, 0, len(phases))
	for _, p := range phases {
		all = append(all, p.ID())
	}
	return all
}

// brief lists phase names in order, each with its hosts.
func brief(phases []*Phase) string {
	if len(phases) == 0 {
		return "nothing"
	}
	var names []string
	hosts := map[string][]string{}
	for _, p := range phases {
		if _, seen := hosts[p.Name]; !seen {
			names = append(names, p.Name)
			hosts[p.Name] = nil
		}
		if p.Host != "" && !slices.Contains(hosts[p.Name], p.Host) {
			hosts[p.Name] = append(hosts[p.Name], p.Host)
		}
	}
	for i, name := range names {
		if on := hosts[name]; len(on) > 0 {
			slices.Sort(on)
			names[i] = name + " (" + strings.Join(on, ", ") + ")"
		}
	}
	return strings.Join(names, ", ")
}

// watchStop watches the Stop channel and emits one Stopping event when it closes. The
// returned function ends the watch.
func (r *Runner) watchStop() func() {
	if r.Stop == nil {
		return func() {}
	}
	r.stop = r.Stop()
	over, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-r.stop:
			r.emit(Event{Kind: Stopping, Message: "finishing the running steps, then stopping; interrupt again to stop waiting for them"})
		case <-over:
		}
	}()
	return func() { close(over); <-ended }
}

func (r *Runner) stopping() bool {
	select {
	case <-r.stop:
		return true
	default:
		return false
	}
}

// stoppableContext returns a context for read-only work, which is safe to interrupt. A stop
// request cancels it after grace.
func (r *Runner) stoppableContext(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if r.stop != nil {
		go func() {
			select {
			case <-r.stop:
			case <-ctx.Done():
				return
			}
			select {
			case <-time.After(grace):
				cancel(errStopped)
			case <-ctx.Done():
			}
		}()
	}
	return ctx, func() { cancel(context.Canceled) }
}

// stoppedOr returns errStopped if a stop cancelled ctx, and err otherwise.
func (r *Runner) stoppedOr(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), errStopped) {
		return errStopped
	}
	return err
}
