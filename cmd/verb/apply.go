package verb

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/apply"
)

const consentHelp = `apply refuses to remove an addon that the inventory lacks, unless --drop-addon
names it. It refuses to delete claims, volumes or the Secrets that guard them,
or the fields of custom resources, unless --delete-data names their addon. It
refuses to overwrite the objects of another addon, Helm release, Flux or Argo CD,
unless --take-over names the addon. --yes and a saved plan are no consent: give
these flags to both plan and apply.`

const applyHelp = `apply builds the cluster that the inventory describes. It installs on bare hosts,
resumes an interrupted run, or adds new masters and workers to a running cluster.
If the cluster already matches the inventory, it changes nothing.

It rolls out changed settings and files, one node at a time. A new version, or a
restart of an only master, waits for "ha-install upgrade"; the last line says so.

etcd membership changes one master at a time. apply checks quorum before and
after each change, and prints the result. It goes on without one bad worker in
ten, and names those in its error.

On a terminal, apply shows the plan and asks for confirmation; --yes skips that.
Without a terminal it does not ask. --plan FILE runs a plan saved by
"ha-install plan --out FILE", and refuses if anything has changed since.

` + consentHelp + `

` + cli.InterruptHelp + `

` + progress.EventHelp

// addApplyOptions adds the flags that plan and apply share.
func addApplyOptions(c *cobra.Command, o *apply.Options) {
	c.Flags().StringSliceVar(&o.Consent.Drop, "drop-addon", nil, "allow removing the addon `NAME`, which the inventory lacks; may be repeated")
	c.Flags().StringSliceVar(&o.Consent.DeleteData, "delete-data", nil, "allow deleting the claims, volumes and Secrets that objects of the addon `NAME` own; may be repeated")
	c.Flags().StringSliceVar(&o.Consent.TakeOver, "take-over", nil, "allow the addon `NAME` to overwrite objects that belong to another addon, release or controller; may be repeated")
	addWorkloadFlags(c, &o.Workloads)
	r := &o.Rollout
	c.Flags().BoolVar(&r.AcceptConfig, "accept-config", false, "let the inventory overwrite settings that were edited by hand")
	c.Flags().IntVar(&r.WorkersAtOnce, "workers-at-once", 1, "how many workers get changed settings at a time")
	c.Flags().DurationVar(&r.DrainTimeout, "drain-timeout", cordon.DefaultDrainTimeout, "how long to wait for a drain that changed settings need")
	c.Flags().BoolVar(&r.DeleteUnmanaged, "delete-unmanaged-pods", false, "let such a drain delete pods that no controller will recreate")
}

func checkApplyOptions(o apply.Options) error {
	err := checkWorkloadFlags(o.Workloads)
	if err == nil && o.Rollout.WorkersAtOnce < 1 {
		err = fmt.Errorf("--workers-at-once %d: want one or more", o.Rollout.WorkersAtOnce)
	}
	if err != nil {
		return &exitcode.UsageError{Err: err}
	}
	return requireSecond("drain-timeout", o.Rollout.DrainTimeout)
}

func newApply() *cobra.Command {
	var flags progress.RunFlags
	var options apply.Options
	var approve approval.PlanApproval
	c := cli.InventoryArg(&cobra.Command{
		Use:   "apply INVENTORY",
		Short: "Install the cluster, or update it to match the inventory",
		Long:  applyHelp,
		Example: `  ha-install apply inventory.yaml
  ha-install apply --yes inventory.yaml
  ha-install apply --plan plan.json inventory.yaml
  ha-install apply --drop-addon traefik inventory.yaml`,
	})
	flags.Add(c)
	c.Flags().BoolVar(&approve.Yes, "yes", false, "do not ask for confirmation")
	c.Flags().StringVar(&approve.File, "plan", "", "run this saved plan; refuse if it is out of date")
	_ = c.MarkFlagFilename("plan", "json") // cannot fail: the flag exists
	cli.DryRunFlag(c, &approve.DryRun)
	c.MarkFlagsMutuallyExclusive("yes", "plan")
	addApplyOptions(c, &options)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := checkApplyOptions(options); err != nil {
			return err
		}
		cluster, base, err := cli.LoadToApply(c, args[0])
		if err != nil {
			return err
		}
		var postponed string
		options.Postponed = func(text string) { postponed = text + "\n" }
		task := approval.Task{
			Workflow: apply.Workflow(options), Cluster: cluster, Base: base, Flags: flags,
			Unchanged: "nothing to change",
		}
		if err := approve.Run(c, args, task); err != nil {
			return err
		}
		if flags.Output == "text" && !approve.DryRun {
			fmt.Fprintf(c.OutOrStdout(), "\nkubeconfig:  ha-install kubeconfig %s\nstatus:      ha-install status %[1]s\n", cli.Path(args[0]))
			fmt.Fprint(c.OutOrStdout(), productionLacks(cluster), alertsLack(cluster), postponed)
		}
		return nil
	}
	return c
}
