package read

import (
	"context"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/templates/timing"
)

// lookPatience is how long no look may finish before the others count as hanging. The rest of the round is left for single questions.
const lookPatience = 1200 * time.Millisecond

// looks takes the looks of one round. One program that hangs, such as systemctl, holds back all answers of
// its look. The checks then ask alone, so that only those fail which need it.
type looks struct {
	patience time.Duration

	mu       sync.Mutex
	finished time.Time // the last look at any host
}

// take returns when the answers have come, or when the look hangs. While other looks finish, this one
// may just share busy processors with them, and more commands would only make that worse.
func (l *looks) take(ctx context.Context, h host.Reader, ask func(*look.Questions)) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		look.Take(ctx, h, ask)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.finished = time.Now()
	}()
	patience := timing.LinkOf(ctx).Allow(l.patience, timing.ReadTrips)
	for left := patience; left > 0; left = patience - l.quietFor() {
		select {
		case <-done:
			return
		case <-time.After(left):
		}
	}
}

func (l *looks) quietFor() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.finished)
}
