package phase

import (
	"context"
	"slices"
)

// Doing hands a Do or a check what read returns at that moment.
func Doing[T any](read func(context.Context) (T, error), do func(context.Context, T) error) func(context.Context) error {
	return func(ctx context.Context) error {
		is, err := read(ctx)
		if err != nil {
			return err
		}
		return do(ctx, is)
	}
}

// Asking is Doing for a Done or an Explain.
func Asking[T, R any](read func(context.Context) (T, error), ask func(context.Context, T) (R, error)) func(context.Context) (R, error) {
	return func(ctx context.Context) (none R, _ error) {
		is, err := read(ctx)
		if err != nil {
			return none, err
		}
		return ask(ctx, is)
	}
}

// Work is a step whose Done, Do and Explain all follow from one reading, so that a plan and a run
// cannot disagree. Each of them reads anew, and is called only if that succeeds.
type Work[T any] struct {
	Read    func(context.Context) (T, error)
	Done    func(T) bool
	Do      func(context.Context, T) error
	Explain func(context.Context, T) ([]Change, error)
}

// With returns p with the work.
func With[T any](p Phase, w Work[T]) Phase {
	p.Done = Asking(w.Read, func(_ context.Context, is T) (bool, error) { return w.Done(is), nil })
	p.Do, p.Explain = Doing(w.Read, w.Do), Asking(w.Read, w.Explain)
	return p
}

// Items is Work on a list. It is done when none is due, and a plan has a change for each.
type Items[T any] struct {
	Due     func(context.Context) ([]T, error)
	Do      func(context.Context, []T) error
	Explain func(T) Change
}

// Over returns p with the work on the items.
func Over[T any](p Phase, items Items[T]) Phase {
	return With(p, Work[[]T]{
		Read: items.Due, Do: items.Do,
		Done: func(due []T) bool { return len(due) == 0 },
		Explain: func(_ context.Context, due []T) (changes []Change, _ error) {
			for _, item := range due {
				changes = append(changes, items.Explain(item))
			}
			return changes, nil
		},
	})
}

// Foresees returns the Foresee of a step whose outcome does not depend on which phases are pending.
func Foresees(state State, changes ...Change) func(context.Context, []string) (State, []Change, error) {
	return func(context.Context, []string) (State, []Change, error) {
		return state, slices.Clone(changes), nil
	}
}
