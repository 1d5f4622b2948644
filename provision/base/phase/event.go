package phase

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

// EventKind says what an Event reports.
type EventKind string

const (
	Workflow EventKind = "workflow" // the phases to come; Stages has them
	Started  EventKind = "started"
	Waiting  EventKind = "waiting"  // Message completes "waiting for ...": the check, and what it last saw
	Output   EventKind = "output"   // a line of a long command
	Progress EventKind = "progress" // of an upload, or with a Message of a Measure; Transfer has the bytes
	Notice   EventKind = "notice"   // something the operator should read: a quorum table, a warning
	Undoing  EventKind = "undoing"  // Message is the cause
	Finished EventKind = "finished" // changed, and the gate passed
	Skipped  EventKind = "skipped"  // the effect was already there, and the gate passed
	Failed   EventKind = "failed"   // Message is the error
	Stopped  EventKind = "stopped"  // the operator asked for it; Message says in which part
	Stopping EventKind = "stopping" // run-wide: the operator asked to stop at the next safe point
)

// Event is one thing that happened in a run. It never holds a secret.
type Event struct {
	Time    time.Time     `json:"time"`
	Kind    EventKind     `json:"kind"`
	Phase   string        `json:"phase,omitempty"` // empty for Workflow
	Host    string        `json:"host,omitempty"`  // empty for cluster-wide events
	Message string        `json:"message,omitempty"`
	Elapsed units.Seconds `json:"elapsedSeconds,omitempty"` // since the phase started
	// Transfer is what the phase has sent so far: with Progress, and at the end
	// of a phase that sent something.
	Transfer *Transfer `json:"transfer,omitempty"`
	Stages   []Planned `json:"stages,omitempty"`
	// Data is the machine-readable form of Message, keyed by type name.
	Data Data `json:"data,omitempty"`
}

// Data are values that encode as JSON.
type Data map[string]any

// Planned is a stage that a workflow is about to run.
type Planned struct {
	Parallel bool     `json:"parallel,omitempty"`
	Phases   []Target `json:"phases"`
}

// Target identifies a phase that will run.
type Target struct {
	Phase string `json:"phase"`
	Host  string `json:"host,omitempty"`
}

// plannedStages lists the phases of each stage.
func plannedStages(stages []Stage) []Planned {
	all := make([]Planned, 0, len(stages))
	for _, s := range stages {
		p := Planned{Parallel: s.Parallel, Phases: []Target{}}
		for _, of := range s.Phases {
			p.Phases = append(p.Phases, Target{Phase: of.Name, Host: of.Host})
		}
		all = append(all, p)
	}
	return all
}

type idleKey struct{}

func withIdle(ctx context.Context) context.Context { return context.WithValue(ctx, idleKey{}, true) }

// Idle reports whether the calling phase has changed nothing: it is in Done, or in
// Gate after a skipped Do. Such callers may reuse a recent result. Do and Needs
// are never idle and must read fresh state.
func Idle(ctx context.Context) bool { return ctx.Value(idleKey{}) != nil }

type emitterKey struct{}

func withEmitter(ctx context.Context, emit func(Event)) context.Context {
	return context.WithValue(ctx, emitterKey{}, emit)
}

func emit(ctx context.Context, e Event) {
	if f, ok := ctx.Value(emitterKey{}).(func(Event)); ok {
		f(e)
	}
}

// Say emits one line of command output for the running phase.
func Say(ctx context.Context, line string) { emit(ctx, Event{Kind: Output, Message: line}) }

// Await reports what the running phase still waits for.
func Await(ctx context.Context, what string) { emit(ctx, Event{Kind: Waiting, Message: what}) }

// Tell emits a notice to the operator for the running phase.
func Tell(ctx context.Context, text string) { emit(ctx, Event{Kind: Notice, Message: text}) }

// TellData is like Tell, and attaches machine-readable data.
func TellData(ctx context.Context, text string, data Data) {
	emit(ctx, Event{Kind: Notice, Message: text, Data: data})
}
