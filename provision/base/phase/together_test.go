package phase

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestTogetherKeepsEachSerialOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		taking := func(name string, seconds time.Duration, err error) Phase {
			return Phase{Name: name, Do: func(context.Context) error { time.Sleep(seconds * time.Second); return err }}
		}
		events, err := collect(t.Context(), &Runner{},
			Together(
				Chain(taking("a1", 2, nil), taking("a2", 2, nil), taking("a3", 1, nil)),
				Together(Chain(taking("b1", 1, nil), taking("b2", 1, errBoom), taking("b3", 1, nil)), One(taking("c", 3, nil))),
			),
			One(taking("next", 1, nil)))
		if !errors.Is(err, errBoom) {
			t.Errorf("error %v, want that of b2", err)
		}
		started := map[string]float64{}
		for _, e := range events {
			if e.Kind == Started {
				started[e.Phase] = e.Time.Sub(began).Seconds()
			}
		}
		if diff := cmp.Diff(map[string]float64{"a1": 0, "a2": 2, "a3": 4, "b1": 0, "b2": 1, "c": 0}, started); diff != "" {
			t.Errorf("seconds at which phases started (-want +got):\n%s", diff)
		}
	})
}

func TestPlanOfChainsThatRunTogether(t *testing.T) {
	plan, err := Planner{}.Make(t.Context(), []Stage{Together(
		Chain(planned(t, "images", "cp-2", false), planned(t, "prepare", "cp-2", true, "images")),
		One(planned(t, "secrets", "", true, "images")),
	)})
	if err != nil {
		t.Fatal(err)
	}
	want := []PlannedStep{
		{Phase: "images", Host: "cp-2", State: ToChange, Stage: 1, Parallel: true, Changes: []Change{{Kind: "file", Name: "/images"}}},
		{Phase: "prepare", Host: "cp-2", State: NotKnown, Stage: 1, Parallel: true, Follows: "cp-2: images", WaitsFor: []string{"cp-2: images"}},
		{Phase: "secrets", State: AlreadyDone, Stage: 1, Parallel: true},
	}
	if diff := cmp.Diff(want, plan.Steps); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
