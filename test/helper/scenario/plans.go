package scenario

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// PlanOf runs `ha-install plan`.
func PlanOf(ctx context.Context, t testing.TB, w *sim.World, c *inventory.Cluster, dir string) (session.Plan, error) {
	return PlanBy(ctx, t, w, c, dir, func(ctx context.Context, s *session.Session) (session.Plan, error) {
		return apply.Workflow(apply.Options{}).Plan(ctx, s, nil)
	})
}

// PlanBy calls makePlan and fails the test if that writes anything.
func PlanBy(
	ctx context.Context, t testing.TB, w *sim.World, c *inventory.Cluster,
	dir string, makePlan func(context.Context, *session.Session) (session.Plan, error),
) (session.Plan, error) {
	ctx = w.Begin(ctx, nil)
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	before, leases := w.Snapshot(nil), w.Leases()
	plan, err := makePlan(ctx, s)
	if w.Leases() != leases {
		t.Error("a plan wrote to etcd")
	}
	for _, call := range w.Trace() {
		if call.Writes {
			t.Errorf("a plan made the call %s: %s", call.Host, call.Name)
		}
	}
	if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
		t.Errorf("a plan changed hosts (-before +after):\n%s", diff)
	}
	return plan, err
}

// InState returns the sorted, unique IDs of the plan's steps that are in one of the states.
func InState(p session.Plan, states ...phase.State) []string {
	var ids []string
	for _, s := range p.Steps {
		if slices.Contains(states, s.State) {
			ids = append(ids, s.ID())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// ComparePlan plans, applies, and checks the plan with CompareWith.
func ComparePlan(
	ctx context.Context, t testing.TB, story string, w *sim.World, c *inventory.Cluster, dir string,
) session.Plan {
	plan, err := PlanOf(ctx, t, w, c, dir)
	if err != nil {
		t.Errorf("%s: plan: %v", story, err)
		return plan
	}
	changed, err := ApplyChanges(ctx, w, c, dir)
	if err != nil {
		t.Errorf("%s: apply: %v", story, err)
		return plan
	}
	CompareWith(t, story, plan, changed)
	return plan
}

// CompareWith checks a plan against the IDs of the phases that changed something. Every
// predicted change must have happened, and every change must have been predicted or marked
// unknown.
func CompareWith(t testing.TB, story string, plan session.Plan, changed []string) {
	for _, id := range InState(plan, phase.ToChange) {
		if !slices.Contains(changed, id) {
			t.Errorf("%s: the plan says that %s would change, and it did not", story, id)
		}
	}
	for _, id := range changed {
		if !slices.Contains(InState(plan, phase.ToChange, phase.NotKnown), id) {
			t.Errorf("%s: %s has changed, and the plan did not say so", story, id)
		}
	}
	if plan.NoChanges() != (len(changed) == 0) {
		t.Errorf("%s: the plan says nothing to do: %t; what changed: %q", story, plan.NoChanges(), changed)
	}
}

// CheckRecoveryPlan plans a recovery. The plan must have changes, mention want, and write nothing.
func CheckRecoveryPlan(t *testing.T, w *sim.World, c *inventory.Cluster, dir string, dial session.Dial, want string) {
	t.Helper()
	ctx := w.Begin(t.Context(), nil)
	s := session.Connect(ctx, WithoutCA(c), dir, dial)
	defer s.Close()
	var told string
	plan, _, err := recovery.Plan(ctx, s, recovery.Options{Backup: BackupsIn(w)}, func(text string) { told = text })
	if err != nil || plan.NoChanges() || !strings.Contains(told, want) {
		t.Errorf("%v, told %q, want %q", err, told, want)
	}
	for _, call := range w.Trace() {
		if call.Writes {
			t.Errorf("the plan changed %s by %q", call.Host, call.Name)
		}
	}
}
