// Package steps has the shapes that many phases share.
package steps

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/system"
)

// Work is a step whose Done, Do and Explain all follow from one reading, so that a plan and a run
// cannot disagree. Each of them reads anew, and is called only if that succeeds.
type Work[T any] struct {
	Read    func(context.Context) (T, error)
	Done    func(T) bool
	Do      func(context.Context, T) error
	Explain func(context.Context, T) ([]phase.Change, error)
}

// With returns p with the work.
func With[T any](p phase.Phase, w Work[T]) phase.Phase {
	p.Done = func(ctx context.Context) (bool, error) {
		is, err := w.Read(ctx)
		return err == nil && w.Done(is), err
	}
	p.Do = func(ctx context.Context) error {
		is, err := w.Read(ctx)
		if err != nil {
			return err
		}
		return w.Do(ctx, is)
	}
	p.Explain = func(ctx context.Context) ([]phase.Change, error) {
		is, err := w.Read(ctx)
		if err != nil {
			return nil, err
		}
		return w.Explain(ctx, is)
	}
	return p
}

// Items is Work on a list. It is done when none is due, and a plan has a change for each.
type Items[T any] struct {
	Due     func(context.Context) ([]T, error)
	Do      func(context.Context, []T) error
	Explain func(T) phase.Change
}

// Over returns p with the work on the items.
func Over[T any](p phase.Phase, items Items[T]) phase.Phase {
	return With(p, Work[[]T]{
		Read: items.Due, Do: items.Do,
		Done: func(due []T) bool { return len(due) == 0 },
		Explain: func(_ context.Context, due []T) (changes []phase.Change, _ error) {
			for _, item := range due {
				changes = append(changes, items.Explain(item))
			}
			return changes, nil
		},
	})
}

// Run returns the Do of one command.
func Run(h host.Host, argv ...string) func(context.Context) error {
	return func(ctx context.Context) error { return system.RunAll(ctx, h, argv) }
}

// Foresees returns the Foresee of a step whose outcome does not depend on which phases are pending.
func Foresees(state phase.State, changes ...phase.Change) func(context.Context, []string) (phase.State, []phase.Change, error) {
	return func(context.Context, []string) (phase.State, []phase.Change, error) {
		return state, slices.Clone(changes), nil
	}
}
