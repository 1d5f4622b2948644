package phase

import (
	"context"
	"errors"
)

// ErrCheckWrites means that a Done, a check or an Explain tried to change something, which is a bug.
var ErrCheckWrites = errors.New("a check tried to change the cluster")

type (
	checkingKey struct{}
	planningKey struct{}
)

func checking(ctx context.Context, is bool) context.Context {
	return context.WithValue(ctx, checkingKey{}, is)
}

// MayChange fails in a Done, a Needs, a Gate and an Explain, except within Nudge. Hosts and clients
// ask it before every change.
func MayChange(ctx context.Context) error {
	if is, _ := ctx.Value(checkingKey{}).(bool); is {
		return ErrCheckWrites
	}
	return nil
}

// Nudge lets a check make the change that its wait depends on, or a probe that it takes back. A plan
// skips the change. A look-ahead leaves the check to its turn, since the run may be refused before that.
//
// It is a function, and not a field of Check, so that it survives in a check that wraps another.
func Nudge(ctx context.Context, change func(context.Context) error) error {
	switch {
	case ctx.Value(planningKey{}) != nil:
		return nil
	case Ahead(ctx):
		return errors.New("it needs a change first")
	}
	return change(checking(ctx, false))
}
