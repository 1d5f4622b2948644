package cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/provision/apply"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

func newApply() *cobra.Command {
	var flags runFlags
	var agreed agreement
	c := inventoryArg(&cobra.Command{
		Use:   "apply INVENTORY",
		Short: "Install the cluster, or update it to match the inventory",
		Long: `apply builds the cluster that the inventory describes. It installs on bare hosts,
resumes an interrupted run, or adds new masters and workers to a running cluster.
If the cluster already matches the inventory, it changes nothing.

etcd membership changes one master at a time. apply checks quorum before and
after each change, and prints the quorum table.

On a terminal, apply shows the plan and asks for confirmation; --yes skips that.
Without a terminal it does not ask. --plan FILE runs a plan saved by
"ha-install plan --out FILE", and refuses if anything has changed since.

` + interruptHelp + `

` + eventHelp,
		Example: `  ha-install apply inventory.yaml
  ha-install apply --yes inventory.yaml
  ha-install apply --plan plan.json inventory.yaml`,
	})
	flags.add(c)
	c.Flags().BoolVar(&agreed.yes, "yes", false, "do not ask for confirmation")
	c.Flags().StringVar(&agreed.file, "plan", "", "run this saved plan; refuse if it is out of date")
	_ = c.MarkFlagFilename("plan", "json") // cannot fail: the flag exists
	c.MarkFlagsMutuallyExclusive("yes", "plan")
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := loadToApply(c, args[0])
		if err != nil {
			return err
		}
		report, err := flags.begin(c, cluster, "nothing to change")
		if err != nil {
			return err
		}
		site, err := connectToChange(c, cluster, base, args)
		if err != nil {
			return report.refuse(c, err)
		}
		defer site.Close()
		agreed.make = func(c *cobra.Command, site *session.Session) (session.Plan, error) {
			return apply.Workflow().Plan(c.Context(), site, nil)
		}
		err = agreed.carryOut(c, site, flags, report, func(plan *session.Plan, run *phase.Runner) error {
			return apply.Workflow().Run(c.Context(), site, plan, run)
		})
		if err != nil {
			return err
		}
		if flags.output == "text" {
			fmt.Fprintf(c.OutOrStdout(), "\nkubeconfig:  ha-install kubeconfig %s\nstatus:      ha-install status %s\n", args[0], args[0])
		}
		return nil
	}
	return c
}
