package phase_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
)

func TestHowLongAReadingHolds(t *testing.T) {
	nothing := func(context.Context) error { return nil }
	run := func(p phase.Phase) func(context.Context) {
		return func(ctx context.Context) { _ = (&phase.Runner{}).Run(ctx, []phase.Stage{phase.One(p)}) }
	}
	for _, row := range []struct {
		between string
		do      func(context.Context)
		asked   int
	}{
		{"a step that only looks", run(phase.Phase{Gate: []phase.Check{{Run: nothing}}}), 1},
		{"a change", run(phase.Phase{Do: nothing}), 2},
		{"a pause", func(ctx context.Context) { phase.Pause(ctx, time.Second) }, 2},
		{"a gate that waits", run(phase.Phase{Gate: []phase.Check{{Run: func(context.Context) error { return errors.New("not yet") }}}}), 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, asked := phase.WithReadings(t.Context()), 0
			ask := func() (int, error) { asked++; return asked, nil }
			_, _ = phase.AskOnce(phase.Reusing(ctx), "key", ask)
			row.do(ctx)
			if got, _ := phase.AskOnce(phase.Reusing(ctx), "key", ask); got != row.asked {
				t.Errorf("after %s: answer %d, want %d", row.between, got, row.asked)
			}
		})
	}
}

func TestACallerThatGivesUpFailsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := phase.Reusing(phase.WithReadings(t.Context()))
		brief, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		go func() {
			_, _ = phase.AskOnce(brief, "key", func() (int, error) { <-brief.Done(); return 0, brief.Err() })
		}()
		synctest.Wait()
		if got, err := phase.AskOnce(ctx, "key", func() (int, error) { return 1, nil }); got != 1 || err != nil {
			t.Errorf("%d, %v", got, err)
		}
	})
}
