package backup

import (
	"context"
	"sync/atomic"

	"github.com/ha-install/ha-install/provision/base/phase"
)

type bytesReadKey struct{}

// verifying runs a verification of a snapshot of that size, and shows how much of it has been read.
func verifying(ctx context.Context, size int64, verify func(context.Context) error) error {
	const what = "this machine verifies the snapshot"
	var read atomic.Int64
	measure := func(context.Context) (phase.Measure, error) {
		return phase.Measure{What: what, Done: read.Load(), Total: size}, nil
	}
	return phase.Tracked(phase.Check{Name: what, Run: verify}, measure).Run(context.WithValue(ctx, bytesReadKey{}, &read))
}

// noteRead counts bytes for verifying.
func noteRead(ctx context.Context, n int) {
	if read, counted := ctx.Value(bytesReadKey{}).(*atomic.Int64); counted {
		read.Add(int64(n))
	}
}
