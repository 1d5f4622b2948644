package approval

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/progress"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

// TaskFlags are the flags of an etcd maintenance verb.
type TaskFlags struct {
	run      progress.RunFlags
	agreed   PlanApproval
	planOnly bool // --plan
}

func (f *TaskFlags) Add(c *cobra.Command) {
	f.run.Add(c)
	c.Flags().BoolVar(&f.planOnly, "plan", false, "only show the plan; change nothing")
	c.Flags().BoolVar(&f.agreed.Yes, "yes", false, "do not ask for confirmation")
	c.MarkFlagsMutuallyExclusive("yes", "plan")
}

// Do plans the task, gets it approved and runs it. none is the message for a run
// that changes nothing.
func (f *TaskFlags) Do(c *cobra.Command, args []string, chore session.Workflow, none string) error {
	cluster, base, err := cli.Load(c, args[0])
	if err != nil {
		return err
	}
	if f.planOnly {
		return PlanOnly(c, cluster, base, f.run, func(site *session.Session, tell func(string)) (session.Plan, error) {
			return chore.Plan(c.Context(), site, tell)
		})
	}
	report, err := f.run.Begin(c, cluster, none)
	if err != nil {
		return err
	}
	site, err := cli.ConnectToChange(c, cluster, base, args)
	if err != nil {
		return report.EndEarly(c, err)
	}
	defer site.Close()
	f.agreed.MakePlan = func(c *cobra.Command, site *session.Session) (session.Plan, error) {
		return chore.Plan(c.Context(), site, nil)
	}
	return f.agreed.ConfirmAndRun(c, site, f.run, report, func(plan *session.Plan, run *phase.Runner) error {
		return chore.Run(c.Context(), site, plan, run)
	})
}
