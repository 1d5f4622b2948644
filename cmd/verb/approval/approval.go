package approval

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/run/session"
)

// PlanApproval decides how the operator approves a workflow's plan.
type PlanApproval struct {
	File     string // a saved plan, approved earlier
	Yes      bool   // approve any plan
	DryRun   bool   // only show the plan
	terminal bool   // a prompt is possible
}

// Run gets the task's plan approved, runs it and reports the result.
func (a PlanApproval) Run(c *cobra.Command, args []string, t Task) error {
	if a.DryRun && a.File != "" {
		return &exitcode.UsageError{Err: errors.New("--dry-run makes a new plan, so it cannot be used with --plan FILE")}
	}
	if a.DryRun {
		return t.ShowPlan(c)
	}
	a.terminal = cli.OnTerminal(c)
	return t.run(c, args, a.approve)
}

// approve is an approver. It never prompts without a terminal, so that a pipeline cannot hang.
func (a PlanApproval) approve(c *cobra.Command, t Task, s *session.Session) (*session.Plan, error) {
	if a.File != "" {
		return readPlan(a.File)
	}
	if a.Yes || !a.terminal {
		return nil, nil
	}
	plan, err := t.preview(c, s)
	if err != nil {
		return nil, err
	}
	return ask(c, plan)
}

// ask prompts for approval of a plan that was just shown. An empty plan needs none:
// the run only verifies it.
func ask(c *cobra.Command, plan session.Plan) (*session.Plan, error) {
	if plan.NoChanges() {
		return &plan, nil
	}
	fmt.Fprintf(c.ErrOrStderr(), "\nApply this plan? Type yes to continue: ")
	answer, err := cli.ReadLine(c.Context(), c.InOrStdin())
	if err != nil {
		return nil, err
	}
	if answer != "yes" {
		return nil, exitcode.ErrDeclined
	}
	return &plan, nil
}

func readPlan(file string) (*session.Plan, error) {
	data, err := usertext.PlanLimit.ReadFile(file)
	if err != nil {
		return nil, err
	}
	plan, err := session.ReadPlan(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &plan, nil
}
