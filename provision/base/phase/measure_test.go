package phase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// fetch is work of 3.6 GB that has got as far as at says.
func fetch(at func(elapsed time.Duration) (megabytes int64)) (Check, func(context.Context) (Measure, error)) {
	const total = 3600
	began := time.Now()
	check := Check{Name: "the learner", Run: func(context.Context) error {
		if at(time.Since(began)) < total {
			return errors.New("connection refused")
		}
		return nil
	}}
	return check, func(context.Context) (Measure, error) {
		return Measure{What: "it fetches", Done: at(time.Since(began)) * 1e6, Total: total * 1e6}, nil
	}
}

func steadily(elapsed time.Duration) int64 { return int64(elapsed.Seconds()) }

func TestFollowEndsOnlyOnAStall(t *testing.T) {
	for name, c := range map[string]struct {
		at    func(time.Duration) int64
		takes time.Duration
		says  string
	}{
		"steady work outlasts the patience": {steadily, time.Hour, "<nil>"},
		"a stall fails with the last measure and error": {
			func(d time.Duration) int64 { return min(steadily(d), 600) }, 11 * time.Minute,
			"no progress for 1m0s: it fetches: 600 MB of 3.6 GB; waiting for the learner: context deadline exceeded; last seen: connection refused",
		},
		"work may start again": {
			func(d time.Duration) int64 {
				if d > 30*time.Minute {
					d -= 30 * time.Minute
				}
				return steadily(d)
			}, 90 * time.Minute, "<nil>",
		},
		"work that always starts again fails": {func(d time.Duration) int64 { return steadily(d % (5 * time.Minute)) }, 16 * time.Minute, "no progress for 1m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				check, measure := fetch(c.at)
				err := Follow(t.Context(), time.Minute, check, measure)
				if took := time.Since(began); !strings.HasPrefix(fmt.Sprint(err), c.says) || (took-c.takes).Abs() > 15*time.Second {
					t.Errorf("after %s: %v", took, err)
				}
			})
		})
	}
}

func TestProgressExtendsTheGatesOfItsStageOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check, measure := fetch(steadily)
		blocks := Check{Name: check.Name, Run: func(ctx context.Context) error { return Wait(ctx, check) }}
		never := Check{Name: "nothing", Run: func(context.Context) error { return errors.New("never") }}
		var shown []string
		r := Runner{Events: func(e Event) {
			if e.Kind == Progress {
				shown = append(shown, e.Message)
			}
		}}
		began := time.Now()
		err := r.Run(t.Context(), []Stage{
			Together(One(Phase{Name: "master", Gate: []Check{Tracked(blocks, measure)}}), One(Phase{Name: "worker", Gate: []Check{check}})),
			One(Phase{Name: "later", Gate: []Check{never}}),
		})
		if want := "later: waiting for nothing: context deadline exceeded; last seen: never"; fmt.Sprint(err) != want || !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		if took := time.Since(began); (took - time.Hour - DefaultGateTimeout).Abs() > maxPollInterval {
			t.Errorf("it took %s", took)
		}
		if !slices.Contains(shown, "it fetches: 600 MB of 3.6 GB, 1.0 MB/s, about 50m0s left") {
			t.Errorf("no estimate among %d events", len(shown))
		}
	})
}

func TestAStallEndsDerivedContextsAsADeadlineDoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		outer, cancel := WithStallTimeout(t.Context(), time.Minute, 0)
		defer cancel()
		inner, cancelInner := WithStallTimeout(outer, time.Hour, 0)
		defer cancelInner()
		derived, cancelDerived := context.WithCancel(inner)
		defer cancelDerived()
		<-derived.Done()
		detached, cancelDetached := WithStallTimeout(context.WithoutCancel(outer), time.Minute, 0)
		cancelDetached()
		if !errors.Is(derived.Err(), context.DeadlineExceeded) || !errors.Is(detached.Err(), context.Canceled) {
			t.Error(derived.Err(), detached.Err())
		}
	})
}
