package approval

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Task is a workflow with the cluster to run it on.
type Task struct {
	Workflow  session.Workflow
	Cluster   *inventory.Cluster
	Base      string // the inventory's directory
	Flags     progress.RunFlags
	Unchanged string // the message for a run that changes nothing
}

// An approver returns the plan that the operator approved, or nil if any plan is approved.
type approver func(*cobra.Command, Task, *session.Session) (*session.Plan, error)

// Run connects, runs the workflow without asking, and reports the result.
func (t Task) Run(c *cobra.Command, args []string) error { return t.run(c, args, nil) }

// run is like Run, but first calls approve unless it is nil. A declined plan or a
// mistyped name produces no report.
func (t Task) run(c *cobra.Command, args []string, approve approver) error {
	report, err := t.Flags.Begin(c, t.Cluster, t.Unchanged)
	if err != nil {
		return err
	}
	s, err := cli.ConnectToChange(c, t.Cluster, t.Base, args)
	if err != nil {
		return report.EndEarly(c, err)
	}
	defer s.Close()
	var plan *session.Plan
	if approve != nil {
		plan, err = approve(c, t, s)
	}
	switch {
	case errors.Is(err, exitcode.ErrDeclined), errors.As(err, new(*exitcode.UsageError)):
		return err
	case err != nil:
		return report.EndEarly(c, err)
	case plan != nil:
		report.RestartClock()
	}
	run := &phase.Runner{Events: report.Event, Stop: cli.StopSignal(c.Context())}
	return report.End(c, t.Workflow.Run(c.Context(), s, plan, run), run.Tally)
}

// Plan connects and builds the plan. Text output shows notices as they arrive.
func (t Task) Plan(c *cobra.Command) (session.Plan, error) {
	s := cli.Connect(c, t.Cluster, t.Base)
	defer s.Close()
	if t.Flags.Output == "json" {
		return t.plan(c, s, warnings(c))
	}
	return t.plan(c, s, func(text string) { fmt.Fprintln(c.OutOrStdout(), format.IndentBlock(text)) })
}

// warnings shows only the notices that may change the operator's mind about a plan.
func warnings(c *cobra.Command) func(string) {
	return func(text string) {
		if strings.HasPrefix(text, "warning: ") {
			fmt.Fprintln(c.ErrOrStderr(), text)
		}
	}
}

// ShowPlan implements --plan.
func (t Task) ShowPlan(c *cobra.Command) error {
	plan, err := t.Plan(c)
	if err != nil {
		return err
	}
	return ShowPlan(c, plan, t.Flags)
}

// preview builds the plan and shows it on the terminal, even if stdout is redirected.
func (t Task) preview(c *cobra.Command, s *session.Session) (session.Plan, error) {
	plan, err := t.plan(c, s, warnings(c))
	if err != nil {
		return plan, err
	}
	out := c.OutOrStdout()
	if t.Flags.Output == "json" || !cli.IsTerminal(out) {
		out = c.ErrOrStderr()
	}
	renderPlan(out, plan, t.Flags.Verbose)
	return plan, nil
}

// plan waits for remote steps that a killed run left running, then builds the plan.
func (t Task) plan(c *cobra.Command, s *session.Session, tell func(string)) (session.Plan, error) {
	waiting := func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) }
	if err := session.AwaitSteps(c.Context(), s, waiting); err != nil {
		return session.Plan{}, err
	}
	return t.Workflow.Plan(c.Context(), s, tell)
}
