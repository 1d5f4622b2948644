package host

import (
	"context"
)

type greetingKey struct{}

// WhenGreeted returns a context that calls f when a dialled host sends its first byte. A
// busy host does so long before the login finishes; a hung or powered-off host never does.
func WhenGreeted(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, greetingKey{}, f)
}

// Greeted calls the context's WhenGreeted callback, if any.
func Greeted(ctx context.Context) {
	if f, ok := ctx.Value(greetingKey{}).(func()); ok {
		f()
	}
}
