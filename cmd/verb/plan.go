package verb

import (
	"encoding/json"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
)

func newPlan() *cobra.Command {
	var flags progress.RunFlags
	var options apply.Options
	var out string
	c := cli.InventoryArg(&cobra.Command{
		Use:   "plan INVENTORY",
		Short: "Show what apply would do; nothing is changed",
		Long: `plan checks each step of apply against the hosts and shows what would change: file
diffs, packages, binaries, images, restarts in order, and etcd membership with the
quorum before and after. It marks steps that depend on an earlier step's result.
It never shows secrets.

All access to hosts, etcd and the API is read-only during a plan.

The exit code is 0 without changes and 2 with changes. If apply would refuse, plan
exits with the same code as apply.

` + consentHelp,
		Example: `  ha-install plan inventory.yaml
  ha-install plan --out plan.json inventory.yaml
  ha-install apply --plan plan.json inventory.yaml`,
	})
	cli.OutputFlag(c, &flags.Output, "text", "json")
	c.Flags().StringVar(&out, "out", "", "also save the plan to this file, for apply --plan")
	_ = c.MarkFlagFilename("out", "json") // cannot fail: the flag exists
	c.Flags().BoolVarP(&flags.Verbose, "verbose", "v", false, "also show the content of new files, and completed steps")
	addApplyOptions(c, &options)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := checkApplyOptions(options); err != nil {
			return err
		}
		cluster, base, err := cli.LoadToApply(c, args[0])
		if err != nil {
			return err
		}
		task := approval.Task{Workflow: apply.Workflow(options), Cluster: cluster, Base: base, Flags: flags}
		plan, err := task.Plan(c)
		if err == nil && out != "" {
			err = savePlan(out, plan)
		}
		if err != nil {
			return err
		}
		return approval.ShowPlan(c, plan, flags)
	}
	return c
}

func savePlan(file string, plan session.Plan) error {
	data, err := json.MarshalIndent(plan, "", "  ")
	if err != nil {
		return err
	}
	return cli.WriteFile(file, append(data, '\n'))
}
