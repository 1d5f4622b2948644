package host

import (
	"context"
	"time"
)

// Trace records one command or file transfer. It holds the sizes of input and output,
// never the content.
type Trace struct {
	Host string
	// Argv is the command without its environment. For a file it is "upload" or "read" and the path.
	Argv    []string
	Began   time.Time
	Took    time.Duration
	In, Out int64 // bytes
	Code    int   // exit code; -1 when there is none
	// Err says why there is no exit code.
	Err error
}

type tracerKey struct{}

// WithTracer returns a context that reports every command and transfer to f. Calls may be
// concurrent.
func WithTracer(ctx context.Context, f func(Trace)) context.Context {
	return context.WithValue(ctx, tracerKey{}, f)
}

// Tracer returns the context's WithTracer callback, or nil.
func Tracer(ctx context.Context) func(Trace) {
	f, _ := ctx.Value(tracerKey{}).(func(Trace))
	return f
}
