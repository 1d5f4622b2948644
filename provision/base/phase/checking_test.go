package phase

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

func TestOnlyDoAndNudgesMayChange(t *testing.T) {
	var may []string
	try := func(ctx context.Context, part string) error {
		if MayChange(ctx) == nil {
			may = append(may, part)
		}
		return nil
	}
	check := func(part string) []Check {
		return []Check{{Name: part, Run: func(ctx context.Context) error {
			return errors.Join(try(ctx, part), Nudge(ctx, func(ctx context.Context) error { return try(ctx, "nudge of "+part) }))
		}}}
	}
	stages := []Stage{One(Phase{Name: "first", Gate: check("first")}), One(Phase{
		Name: "step", Needs: check("needs"), Gate: check("gate"),
		Done:    func(ctx context.Context) (bool, error) { return false, try(ctx, "done") },
		Do:      func(ctx context.Context) error { return try(ctx, "do") },
		Explain: func(ctx context.Context) ([]Change, error) { return nil, try(ctx, "explain") },
	})}
	if _, err := (Planner{}).Make(t.Context(), stages); err != nil || len(may) > 0 {
		t.Errorf("a plan may change in %q; %v", may, err)
	}
	if err := new(Runner).Run(t.Context(), stages); err != nil || !slices.Equal(may, []string{"nudge of first", "nudge of needs", "do", "nudge of gate"}) {
		t.Errorf("a run may change in %q; %v", may, err)
	}
}

func TestARunThatIsRefusedHasNotNudgedAhead(t *testing.T) {
	nudged, asked := false, make(chan struct{})
	stages, end := LookAhead([]Stage{
		One(Phase{Name: "refuses", Gate: []Check{{Run: func(context.Context) error { <-asked; return Final(errors.New("no")) }}}}),
		One(Phase{Name: "waits", Gate: []Check{{Run: func(ctx context.Context) error {
			defer close(asked)
			nudged = MayChange(ctx) == nil
			return Nudge(ctx, func(context.Context) error { nudged = true; return nil })
		}}}}),
	}, nil, time.Minute)
	err := new(Runner).Run(t.Context(), stages)
	if end(); err == nil || nudged {
		t.Errorf("error %v, nudged: %t", err, nudged)
	}
}
