// Package phase defines and runs the steps of a workflow. A step has
// prerequisites, one mutation, and a gate that must pass afterwards. The package
// knows nothing about Kubernetes or SSH.
//
// In Done, Needs, a gate and Explain, hosts and clients reject changes; a wait that depends on one makes it in Nudge.
// If one reading decides a step's Done, Do and Explain, declare it as Work. If its Done depends on an earlier step, name
// that in After: while it is pending, a plan calls Foresee instead of Done.
//
// A Done or a gate may run beside all others, in the look-ahead. It may share memory only with a Local step, and keeps
// nothing while Ahead is true. The look-ahead counts only up to the first step that has work, so no change is decided
// from a remembered answer. A loop that polls a host must wait with Wait or Pause, which forget those answers.
package phase

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/base/parallel"
)

// Check is a read-only condition. Name completes the sentence "waiting for ...". Run's error
// gives the observed and the expected state. Wrap it with Final if retrying cannot help.
type Check struct {
	Name string
	Run  func(context.Context) error
	// Every is the polling interval; 0 selects the default backoff.
	Every time.Duration
}

// Phase is one mutation of one host, or of the cluster when Host is empty.
type Phase struct {
	Name string // stable: used in journals, events and plans
	Host string

	// Done reports whether the effect is already there; nil means never.
	Done func(context.Context) (bool, error)
	// Needs are the prerequisites, checked immediately before Do.
	Needs []Check
	// Do is the only mutation.
	Do func(context.Context) error
	// Gate must pass after Do. It also runs when Do was skipped, so a resumed run
	// verifies each step before it continues.
	Gate []Check
	// GateTimeout bounds the polling of Gate, and starts again with all progress; 0 means DefaultGateTimeout.
	GateTimeout time.Duration
	// Undo rolls back a failed Do, on a context that survives an interrupt. It never runs
	// after a failed gate: reverting a completed membership change would be guesswork.
	Undo func(context.Context) error

	// Local means that Do changes only this process's memory. The planner runs it too,
	// so that it can explain later phases.
	Local bool
	// After names the earlier phases that Done depends on. While one of them has changes
	// pending for this host or for all hosts, the planner calls Foresee instead of Done.
	After []string
	// ForAll means that the phase affects all hosts, although it runs on one.
	ForAll bool
	// Explain lists the changes that Do would make, without secrets. The planner calls
	// it when Done returns false.
	Explain func(context.Context) ([]Change, error)
	// Foresee predicts the state before the pending phases, given by ID, have run: ToChange,
	// AlreadyDone, or NotKnown with the possible changes. nil means NotKnown.
	Foresee func(ctx context.Context, pending []string) (State, []Change, error)

	follows bool // in a parallel stage, it starts when the phase before it has passed
}

// ID names the phase and its host, as events and errors show it.
func (p Phase) ID() string {
	if p.Host == "" {
		return p.Name
	}
	return p.Host + ": " + p.Name
}

// DefaultGateTimeout applies when a phase sets no GateTimeout.
const DefaultGateTimeout = 60 * time.Second

// Stage is a list of phases that run serially or in parallel. Phases that change
// membership or restart a master must be in a serial stage.
type Stage struct {
	Phases   []Phase
	Parallel bool
}

// One is a stage of a single phase.
func One(p Phase) Stage { return Stage{Phases: []Phase{p}} }

// InSequence makes one phase for each item, to be run strictly one at a time.
func InSequence[T any](items []T, phaseFor func(T) Phase) Stage {
	return Stage{Phases: each(items, phaseFor)}
}

// InParallel makes one phase for each item, to be run all at the same time.
func InParallel[T any](items []T, phaseFor func(T) Phase) Stage {
	return Stage{Phases: each(items, phaseFor), Parallel: true}
}

// AskingAhead returns the serial stage with one change: the first independent phase asks the
// Done of all of them at once. Those that are not done are asked again in their turn.
func (s Stage) AskingAhead(independent func(Phase) bool) Stage {
	phases, done := slices.Clone(s.Phases), make([]bool, len(s.Phases))
	var first sync.Once
	ask := func(ctx context.Context) {
		parallel.Range(s.Phases, func(i int, p Phase) {
			if independent(p) {
				is, err := p.Done(ctx)
				done[i] = is && err == nil
			}
		})
	}
	for i, p := range s.Phases {
		if independent(p) {
			phases[i].Done = func(ctx context.Context) (bool, error) {
				if Ahead(ctx) { // done must not keep an answer from before a change
					return p.Done(ctx)
				}
				if first.Do(func() { ask(ctx) }); done[i] {
					return true, nil
				}
				return p.Done(ctx)
			}
		}
	}
	return Stage{Phases: phases}
}

// Chain is a serial stage of the given phases.
func Chain(phases ...Phase) Stage { return Stage{Phases: phases} }

// Then returns the serial stage with more phases at its end.
func (s Stage) Then(phases ...Phase) Stage { return Chain(slices.Concat(s.Phases, phases)...) }

// Together merges independent stages into one parallel stage. A serial stage keeps its order.
func Together(stages ...Stage) Stage {
	all := Stage{Parallel: true}
	for _, s := range stages {
		for i, p := range s.Phases {
			p.follows = s.follows(i)
			all.Phases = append(all.Phases, p)
		}
	}
	return all
}

func (s Stage) follows(i int) bool { return i > 0 && (!s.Parallel || s.Phases[i].follows) }

// chains groups the indexes of the phases. Chains run at the same time, each in its order.
func (s Stage) chains() [][]int {
	var all [][]int
	for i := range s.Phases {
		if !s.follows(i) {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], i)
	}
	return all
}

func each[T any](items []T, phaseFor func(T) Phase) []Phase {
	phases := make([]Phase, 0, len(items))
	for _, item := range items {
		phases = append(phases, phaseFor(item))
	}
	return phases
}
