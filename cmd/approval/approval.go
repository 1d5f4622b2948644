package approval

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/format"
	"github.com/ha-install/ha-install/cmd/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

// PlanApproval decides how the operator approves a workflow's plan.
type PlanApproval struct {
	File     string // a saved plan, approved earlier
	Yes      bool   // approve any plan
	terminal bool   // a prompt is possible
	verbose  bool
	// MakePlan builds the workflow's plan.
	MakePlan func(*cobra.Command, *session.Session) (session.Plan, error)
}

// ConfirmAndRun gets the plan approved, runs it and reports the result. A declined plan
// produces no report.
func (a PlanApproval) ConfirmAndRun(c *cobra.Command, site *session.Session, flags progress.RunFlags, report *progress.Reporter, do func(*session.Plan, *phase.Runner) error) error {
	a.terminal, a.verbose = cli.OnTerminal(c), flags.Verbose
	shown := c.OutOrStdout()
	if flags.Output == "json" || !cli.IsTerminal(shown) { // the operator must see the plan when stdout is redirected
		shown = c.ErrOrStderr()
	}
	run := &phase.Runner{Events: report.Event, Stop: cli.StopSignal(c.Context())}
	plan, err := a.plan(c, site, shown)
	switch {
	case errors.Is(err, exitcode.ErrDeclined):
		return err
	case err == nil && plan != nil:
		report.RestartClock()
	}
	if err == nil {
		err = do(plan, run)
	}
	return report.End(c, err, run.Tally)
}

// plan returns the approved plan, or nil if any plan is approved. It never prompts
// without a terminal, so that a pipeline cannot hang.
func (a PlanApproval) plan(c *cobra.Command, site *session.Session, shown io.Writer) (*session.Plan, error) {
	if a.File != "" {
		return readPlan(a.File)
	}
	if a.Yes || !a.terminal {
		return nil, nil
	}
	if err := AwaitSteps(c, site); err != nil {
		return nil, err
	}
	plan, err := a.MakePlan(c, site)
	if err != nil {
		return nil, err
	}
	RenderPlan(shown, plan, a.verbose)
	return ask(c, plan)
}

// AwaitSteps waits for remote steps that a killed run left running, and reports them.
func AwaitSteps(c *cobra.Command, site *session.Session) error {
	return session.AwaitSteps(c.Context(), site, func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) })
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
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	plan, err := session.ReadPlan(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return &plan, nil
}

// PlanOnly connects, waits for steps that an earlier run left running, then builds
// and shows a verb's plan. Text output includes notices as they arrive.
func PlanOnly(c *cobra.Command, cluster *inventory.Cluster, base string, run progress.RunFlags, make func(*session.Session, func(string)) (session.Plan, error)) error {
	site := cli.Connect(c, cluster, base)
	defer site.Close()
	if err := AwaitSteps(c, site); err != nil {
		return err
	}
	tell := func(text string) { fmt.Fprintln(c.OutOrStdout(), format.IndentBlock(text)) }
	if run.Output == "json" {
		tell = nil
	}
	plan, err := make(site, tell)
	if err != nil {
		return err
	}
	return ShowPlan(c, plan, run.Output, run.Verbose)
}

// ShowPlan prints a plan, and returns ErrChanges if it has changes.
func ShowPlan(c *cobra.Command, plan session.Plan, output string, verbose bool) error {
	if output == "json" {
		if err := json.NewEncoder(c.OutOrStdout()).Encode(plan); err != nil {
			return err
		}
	} else {
		RenderPlan(c.OutOrStdout(), plan, verbose)
	}
	if !plan.NoChanges() {
		return &exitcode.ReportedError{Err: exitcode.ErrChanges}
	}
	return nil
}
