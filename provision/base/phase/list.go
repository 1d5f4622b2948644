package phase

import "slices"

// List is the stages of a workflow, in their order. Its methods return a new list, so that a workflow reads from
// top to bottom, one stage on a line. Arguments are evaluated even if their condition is false, so making a phase
// must have no effect.
type List []Stage

// Append adds stages.
func (l List) Append(stages ...Stage) List { return slices.Concat(l, stages) }

// AppendWhen adds the stages if the condition holds.
func (l List) AppendWhen(condition bool, stages ...Stage) List {
	if !condition {
		return l
	}
	return l.Append(stages...)
}

// AppendNonEmpty leaves out a stage without phases, which would change the numbers of all later stages in a saved plan.
func (l List) AppendNonEmpty(s Stage) List { return l.AppendWhen(len(s.Phases) > 0, s) }

// Step adds a stage of a single phase.
func (l List) Step(p Phase) List { return l.Append(One(p)) }

// StepWhen is Step if the condition holds.
func (l List) StepWhen(condition bool, p Phase) List { return l.AppendWhen(condition, One(p)) }

// StartTogether merges the first stages of two lists, neither of which may be empty. The rest of a follows, then that of b.
func StartTogether(a, b List) List {
	return List{Together(a[0], b[0])}.Append(a[1:]...).Append(b[1:]...)
}

// Wrap returns the same stages with wrap(p) in the place of each phase p.
func Wrap(stages List, wrap func(Phase) Phase) (wrapped List) {
	for _, s := range stages {
		wrapped = append(wrapped, Stage{Phases: each(s.Phases, wrap), Parallel: s.Parallel})
	}
	return wrapped
}
