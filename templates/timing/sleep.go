package timing

import (
	"context"
	"time"
)

// Sleep waits for d, or returns the context's error when that ends first. A step that then reads
// the hosts again needs phase.Pause, which also forgets their remembered answers.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
