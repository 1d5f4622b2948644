package approval

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/run/session"
)

// TaskFlags are the flags of a verb that the operator confirms with "yes".
type TaskFlags struct {
	progress.RunFlags
	approval PlanApproval
}

// Add adds the output flags, --plan and --yes to c.
func (f *TaskFlags) Add(c *cobra.Command) {
	f.RunFlags.Add(c)
	c.Flags().BoolVar(&f.approval.DryRun, "plan", false, "only show the plan; change nothing")
	c.Flags().BoolVar(&f.approval.Yes, "yes", false, "do not ask for confirmation")
	c.MarkFlagsMutuallyExclusive("yes", "plan")
}

// PlanOnly reports whether --plan is set.
func (f *TaskFlags) PlanOnly() bool { return f.approval.DryRun }

// Run runs the task with these flags once it is approved, or only shows its plan.
func (f *TaskFlags) Run(c *cobra.Command, args []string, t Task) error {
	t.Flags = f.RunFlags
	return f.approval.Run(c, args, t)
}

// Do is like Run, for a workflow on the inventory in args[0].
func (f *TaskFlags) Do(c *cobra.Command, args []string, w session.Workflow, unchanged string) error {
	cluster, base, err := cli.Load(c, args[0])
	if err != nil {
		return err
	}
	return f.Run(c, args, Task{Workflow: w, Cluster: cluster, Base: base, Unchanged: unchanged})
}
