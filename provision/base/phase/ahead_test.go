package phase_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
)

// farPhase takes a second to say whether it is done, and tells its name.
func farPhase(name string, done *atomic.Bool) phase.Phase {
	return phase.Phase{
		Name: name,
		Done: func(ctx context.Context) (bool, error) {
			is := done.Load()
			phase.Tell(ctx, name)
			phase.Pause(ctx, time.Second)
			return is, ctx.Err()
		},
		Do: func(context.Context) error { done.Store(true); return nil },
	}
}

func alreadyDone() *atomic.Bool {
	done := new(atomic.Bool)
	done.Store(true)
	return done
}

// runAhead returns the events of a run that looks ahead from an empty first phase.
func runAhead(t *testing.T, d phase.Dropouts, phases ...phase.Phase) (events []string) {
	t.Helper()
	all := []phase.Stage{phase.One(phase.Announce("first", "first", nil))}
	for _, p := range phases {
		all = append(all, phase.One(p))
	}
	stages, end := phase.LookAhead(all, d, time.Minute)
	defer end()
	run := phase.Runner{Events: func(e phase.Event) {
		if e.Phase != "" && e.Phase != "first" && e.Kind != phase.Started {
			events = append(events, e.Phase+" "+string(e.Kind))
		}
	}}
	if err := run.Run(t.Context(), stages); err != nil {
		t.Fatal(err)
	}
	return events
}

func wantEvents(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("events %q, want %q", got, want)
	}
}

func TestLookAheadAsksAtOnceAndReportsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		wantEvents(t, runAhead(t, nil, farPhase("a", alreadyDone()), farPhase("b", alreadyDone())), "a notice", "a skipped", "b notice", "b skipped")
		if took := time.Since(began); took != time.Second {
			t.Errorf("took %s", took)
		}
	})
}

// The host serves its first check only while nothing else is asked of it.
func TestLookAheadLeavesASlowHostToTheFirstCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		first := phase.Phase{Name: "first", Gate: []phase.Check{{Name: "facts", Run: func(ctx context.Context) error {
			select {
			case <-free:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		}}}}
		askedInTurn := false
		hashing := phase.Phase{Name: "hashing", Do: func(context.Context) error { return errors.New("not due") }, Done: func(ctx context.Context) (bool, error) {
			if askedInTurn = !phase.Ahead(ctx); !askedInTurn {
				<-ctx.Done()
				close(free)
			}
			return true, ctx.Err()
		}}
		stages, end := phase.LookAhead([]phase.Stage{phase.One(first), phase.One(hashing)}, nil, 10*time.Second)
		defer end()
		if err := new(phase.Runner).Run(t.Context(), stages); err != nil || !askedInTurn {
			t.Errorf("error %v; asked again in its turn: %t", err, askedInTurn)
		}
	})
}

func TestNoAnswerOutlivesAChange(t *testing.T) {
	for _, withDone := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			later := alreadyDone()
			breaks := phase.Phase{Name: "a", Do: func(context.Context) error { later.Store(false); return nil }}
			if withDone {
				breaks.Done = func(context.Context) (bool, error) { return false, nil }
			}
			wantEvents(t, runAhead(t, nil, farPhase("slow", alreadyDone()), breaks, farPhase("b", later)),
				"slow notice", "slow skipped", "a finished", "b notice", "b finished")
		})
	}
}

func TestNoAnswerOutlivesAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		later, began := alreadyDone(), time.Now()
		healthy := phase.Check{Every: 2 * time.Second, Run: func(context.Context) error {
			if time.Since(began) < 3*time.Second {
				return errors.New("not yet")
			}
			later.Store(false)
			return nil
		}}
		waits := phase.Phase{Name: "a", Gate: []phase.Check{{Run: func(ctx context.Context) error { return phase.Wait(ctx, healthy) }}}}
		wantEvents(t, runAhead(t, nil, waits, farPhase("b", later)), "a waiting", "a skipped", "b notice", "b finished")
	})
}

// leftOutLater leaves a host out half a second after its time.
type leftOutLater time.Time

func (leftOutLater) LeaveOut(map[string]error) bool { return false }

func (l leftOutLater) LeftOut() map[string]error {
	if time.Since(time.Time(l)) < time.Second/2 {
		return nil
	}
	return map[string]error{"w-1": errors.New("off")}
}

func TestNoAnswerOutlivesALeftOutHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		runAhead(t, leftOutLater(began), farPhase("a", alreadyDone()))
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("took %s: the phase was not asked again", took)
		}
	})
}

func TestLookAheadWaitsForALocalPhase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		local, began := farPhase("local", alreadyDone()), time.Now()
		local.Local = true
		runAhead(t, nil, local, farPhase("a", alreadyDone()), farPhase("b", alreadyDone()))
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("took %s", took)
		}
	})
}

func TestOnlyALookAheadSharesAnswers(t *testing.T) {
	var asked atomic.Int32
	ask := func(ctx context.Context) error {
		_, err := phase.AskOnce(ctx, "key", func() (int32, error) { return asked.Add(1), nil })
		return err
	}
	reads := phase.Phase{Name: "reads", Gate: []phase.Check{{Run: ask}, {Run: ask}}}
	changes := phase.Phase{Name: "changes", Needs: []phase.Check{{Run: ask}}, Do: ask, Gate: []phase.Check{{Run: ask}}}
	if runAhead(t, nil, reads, reads, changes); asked.Load() != 4 {
		t.Errorf("asked %d times, want once ahead, and before, in and after the change", asked.Load())
	}
}
