package apply_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestPlanOfBareHostsIsWhatApplyDoes(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		plan := scenario.ComparePlan(t.Context(), t, "bare", w, c, dirs[0])
		if n := plan.Count(phase.NotKnown); n > 0 {
			t.Errorf("the plan for bare hosts has unknown steps: %q", scenario.InState(plan, phase.NotKnown))
		}
		var last string
		for _, s := range plan.Steps {
			for _, ch := range s.Changes {
				if ch.Kind == phase.ChangeMembership {
					last += fmt.Sprintf("%s %s: ", s.ID(), ch.Figures[0].Name)
					for _, f := range ch.Figures {
						last += fmt.Sprintf("%d>%d ", f.Before, f.After)
					}
					last += "\n"
				}
			}
		}
		want := "cp-1: init voters: 0>1 0>1 0>1 0>0 \ncp-2: join voters: 1>2 1>2 1>2 0>0 \ncp-3: join voters: 2>3 2>2 2>3 0>1 \n"
		if diff := cmp.Diff(want, last); diff != "" {
			t.Errorf("projections (-want +got):\n%s", diff)
		}
		again, err := scenario.PlanOf(t.Context(), t, w, c, dirs[0])
		if err != nil || !again.NoChanges() {
			t.Errorf("after an apply: %v, to do: %q", err, scenario.InState(again, phase.ToChange, phase.NotKnown))
		}
	})
}

// TestPlanAfterAnInterruptedApply plans and applies from every state that a killed
// apply can leave.
func TestPlanAfterAnInterruptedApply(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := scenario.Applying("apply on bare hosts", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs)
	_, _, points := f.Undisturbed(t)
	for _, p := range scenario.SamplePoints(points) {
		if p.State.Steps() > 0 {
			continue // apply waits for running steps and a plan does not, so they see different states
		}
		fakeclock.Run(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), scenario.RunBudget)
			defer cancel()
			scenario.ComparePlan(ctx, t, p.Story, f.World(t, p.State), c, dirs[0])
		})
	}
	t.Logf("plan where an apply was killed: at %d of %d points", len(scenario.SamplePoints(points)), len(points))
}

func TestPlanNeverShowsASecret(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		one, err := scenario.PlanOf(t.Context(), t, w, scenario.WithoutCA(c), dirs[0])
		if err != nil {
			t.Fatal(err)
		}
		two, err := scenario.PlanOf(t.Context(), t, w, scenario.WithoutCA(c), dirs[0])
		if err != nil {
			t.Fatal(err)
		}
		if err := one.CheckUnchanged(two); err != nil {
			t.Errorf("two plans of the same state differ: %v", err)
		}
		for _, s := range one.Steps {
			for _, ch := range s.Changes {
				for _, bad := range []string{"PRIVATE KEY", "BEGIN CERTIFICATE", "secret:", "token:"} {
					if strings.Contains(ch.Diff+ch.Text, bad) {
						t.Errorf("%s shows %q of %s", s.ID(), bad, ch.Name)
					}
				}
			}
		}
	})
}

func TestAPlanWaitsForTheStepsOfAKilledRun(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		cut := sim.Cut{Host: "cp-2", Name: "act 1 of column-start-1", Nth: 1, When: sim.Before, Fault: sim.Dies}
		if _, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], &cut, nil); err == nil {
			t.Fatal("the run was not killed")
		}
		if n := w.Keep().Steps(); n != 1 {
			t.Fatalf("%d steps are under way, want the one of cp-2", n)
		}
		ctx := w.Begin(t.Context(), nil)
		sess := session.Connect(ctx, c, dirs[0], w.Dial)
		defer sess.Close()
		var told []string
		if err := session.AwaitSteps(ctx, sess, func(text string) { told = append(told, text) }); err != nil {
			t.Error(err)
		}
		if n := w.Keep().Steps(); n != 0 || len(told) != 1 || !strings.Contains(told[0], "cp-2: waiting") || !strings.Contains(told[0], "column-start-1") {
			t.Errorf("%d steps are under way; told %q", n, told)
		}
		for _, call := range w.Trace() {
			if call.Writes && !strings.HasPrefix(call.Name, "act ") {
				t.Errorf("waiting made the call %s: %s", call.Host, call.Name)
			}
		}
	})
}
