package phase

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/provision/base/parallel"
)

// State is the planned outcome of a phase.
type State string

const (
	AlreadyDone State = "done"    // its effect is there
	ToChange    State = "change"  // Do would run
	NotKnown    State = "unknown" // depends on the result of an earlier phase
	GateOnly    State = "gate"    // has a gate but no Do
)

// Figure is a number before and after a change: "voters" from 1 to 2.
type Figure struct {
	Name   string `json:"name"`
	Before int    `json:"before"`
	After  int    `json:"after"`
}

// Change is one thing that Do would change. It never holds a secret, and it is
// identical in every plan of the same state.
type Change struct {
	Kind string `json:"kind"` // "file", "package", "membership", "restart", ...; the workflow's own words
	Name string `json:"name"` // what is changed: a path, a unit, a member
	Text string `json:"text,omitempty"`
	// Mode is the wanted mode of a file, "0644".
	Mode string `json:"mode,omitempty"`
	// New means that the object does not exist yet.
	New   bool  `json:"new,omitempty"`
	Bytes int64 `json:"bytes,omitempty"`
	// Diff is the unified diff of a text; empty with Withheld.
	Diff string `json:"diff,omitempty"`
	// Withheld says why the content is not shown: "secret".
	Withheld string   `json:"withheld,omitempty"`
	Figures  []Figure `json:"figures,omitempty"`
}

// PlannedStep is the plan for one phase.
type PlannedStep struct {
	Phase string `json:"phase"`
	Host  string `json:"host,omitempty"`
	State State  `json:"state"`
	// Stage counts from 1; the steps of one stage may run at the same time when it
	// is Parallel, else one after the other.
	Stage    int      `json:"stage"`
	Parallel bool     `json:"parallel,omitempty"`
	Follows  string   `json:"follows,omitempty"`  // ID of the step of its parallel stage that must pass first
	WaitsFor []string `json:"waitsFor,omitempty"` // IDs of the phases that NotKnown waits for
	Changes  []Change `json:"changes,omitempty"`
}

// ID is Phase.ID of the step's phase.
func (s PlannedStep) ID() string { return Phase{Name: s.Phase, Host: s.Host}.ID() }

func (s PlannedStep) pending() bool { return s.State == ToChange || s.State == NotKnown }

// Plan is what a run of the stages would do.
type Plan struct {
	Steps []PlannedStep `json:"steps"`
}

// Count is how many steps the plan has in a state.
func (p Plan) Count(s State) int {
	n := 0
	for _, step := range p.Steps {
		if step.State == s {
			n++
		}
	}
	return n
}

// NoChanges reports whether a run would change nothing.
func (p Plan) NoChanges() bool { return p.Count(ToChange)+p.Count(NotKnown) == 0 }

// Planner walks the stages that a Runner would walk, with the same Done.
type Planner struct {
	// SkipGates skips even the gates that could already be checked.
	SkipGates bool
	// Patient repeats a Done that fails, if its phase comes after others. Without the gates, nothing
	// else waits for what an interrupted run was starting.
	Patient bool
	// Tell receives notices from gates; nil is allowed.
	Tell func(text string)
	// Dropouts is nil if every failure ends the plan. Hosts that are left out have no steps.
	Dropouts Dropouts
}

// Make computes what running the stages would do. It plans parallel stages in
// parallel. It checks gate-only phases while no earlier phase has changes pending,
// because a run would see the same state. Any error would also stop the run.
func (pl Planner) Make(ctx context.Context, stages []Stage) (Plan, error) {
	ctx = checking(context.WithValue(ctx, planningKey{}, true), true)
	var plan Plan
	var pending []*Phase
	for n, s := range stages {
		steps, errs := pl.stage(ctx, s, pending)
		for i := range steps {
			if steps[i].Stage = n + 1; errs[i] == nil && steps[i].pending() {
				pending = append(pending, &s.Phases[i])
			}
		}
		if err := Join(errs...); err != nil && !excused(ctx, pl.Dropouts, s, errs) {
			return plan, err
		}
		plan.Steps = append(plan.Steps, steps...)
	}
	without := leftOut(pl.Dropouts)
	plan.Steps = slices.DeleteFunc(plan.Steps, func(s PlannedStep) bool { return s.Phase == "" || without[s.Host] != nil })
	return plan, ctx.Err()
}

// stage returns a step and an error for each phase.
func (pl Planner) stage(ctx context.Context, s Stage, pending []*Phase) ([]PlannedStep, []error) {
	steps, errs := make([]PlannedStep, len(s.Phases)), make([]error, len(s.Phases))
	without, chains := leftOut(pl.Dropouts), s.chains()
	parallel.Range(chains, func(_ int, chain []int) {
		pending := slices.Clip(pending)
		for _, i := range chain {
			p := &s.Phases[i]
			if without[p.Host] != nil {
				continue
			}
			if steps[i], errs[i] = pl.step(ctx, p, pending); errs[i] != nil {
				return
			}
			if steps[i].Parallel = len(chains) > 1; steps[i].Parallel && s.follows(i) {
				steps[i].Follows = s.Phases[i-1].ID()
			}
			if steps[i].pending() {
				pending = append(pending, p)
			}
		}
	})
	return steps, errs
}

func (pl Planner) step(ctx context.Context, p *Phase, pending []*Phase) (PlannedStep, error) {
	step := PlannedStep{Phase: p.Name, Host: p.Host}
	if p.Do == nil {
		step.State = GateOnly
		if pl.SkipGates || len(pending) > 0 {
			return step, nil
		}
		return step, pl.gate(ctx, p)
	}
	ctx = Reusing(ctx) // a plan changes nothing
	step.WaitsFor = p.waitsFor(pending)
	var err error
	switch {
	case len(step.WaitsFor) == 0:
		err = pl.planStep(ctx, p, &step)
	case p.Foresee == nil:
		step.State = NotKnown
	default:
		if step.State, step.Changes, err = p.Foresee(ctx, step.WaitsFor); err != nil {
			return step, &Error{p.ID(), "plan", err}
		}
	}
	if step.State != NotKnown {
		step.WaitsFor = nil
	}
	if step.State == AlreadyDone {
		step.Changes = nil
	}
	return step, err
}

// gate polls a gate as a run would, for at most DefaultGateTimeout.
func (pl Planner) gate(ctx context.Context, p *Phase) error {
	if pl.Tell != nil {
		ctx = withEmitter(ctx, func(e Event) {
			if e.Kind == Notice {
				pl.Tell(e.Message)
			}
		})
	}
	bounded := *p
	bounded.GateTimeout = min(p.gateTimeout(), DefaultGateTimeout)
	return (&Runner{}).gate(ctx, &bounded, true)
}

// waitsFor are the IDs of the pending phases that p comes after.
func (p *Phase) waitsFor(pending []*Phase) []string {
	var ids []string
	for _, q := range pending {
		if slices.Contains(p.After, q.Name) && (q.Host == p.Host || q.Host == "" || q.ForAll || p.Host == "") {
			ids = append(ids, q.ID())
		}
	}
	return ids
}

// planStep fills in the step from Done and, if there is work to do, from Explain.
func (pl Planner) planStep(ctx context.Context, p *Phase, step *PlannedStep) error {
	if p.Done != nil {
		done, err := pl.done(ctx, p)
		if err != nil {
			return &Error{p.ID(), "done", err}
		}
		if done {
			step.State = AlreadyDone
			return nil
		}
	}
	step.State = ToChange
	if p.Local {
		if err := p.Do(ctx); err != nil {
			return &Error{p.ID(), "do", err}
		}
	}
	if p.Explain == nil {
		return nil
	}
	var err error
	if step.Changes, err = p.Explain(ctx); err != nil {
		return &Error{p.ID(), "plan", err}
	}
	return nil
}

// startBudget is how long a patient planner waits for a component that is starting.
const startBudget = 30 * time.Second

func (pl Planner) done(ctx context.Context, p *Phase) (bool, error) {
	for began := time.Now(); ; {
		done, err := p.Done(ctx)
		if err == nil || !pl.Patient || len(p.After) == 0 || time.Since(began) > startBudget || !Pause(ctx, pollEvery) {
			return done, err
		}
	}
}
