package timers

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/watch"
	"github.com/ha-install/ha-install/templates/timing"
)

func TestAJobThatHangsStarvesTheWatchdog(t *testing.T) {
	hung := func(ctx context.Context, _ func()) { <-ctx.Done() }
	idle := func(ctx context.Context, alive func()) {
		for timing.Sleep(ctx, watch.Period) == nil {
			alive()
		}
	}
	for want, jobs := range map[int][]job{6: {idle, idle}, 0: {idle, hung}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 6*watch.Period+time.Second)
			defer cancel()
			fed := 0
			if runJobs(ctx, jobs, func() { fed++ }); fed != want {
				t.Errorf("fed %d times, want %d", fed, want)
			}
		})
	}
}
