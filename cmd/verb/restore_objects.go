package verb

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/workflow/restore"
)

const restoreObjectsHelp = `objects creates those objects of a backup that the cluster lacks, and leaves the
rest of the cluster alone. It shows its plan and asks. The plan names each claim whose
data is gone.

An object that exists and differs is named and kept. --overwrite replaces it, and the
plan shows the difference. Existing volumes and claims are never replaced. A retained
volume is bound to its restored claim. Restored objects get their owners back, and the
annotation ha-install.io/restored-from. Run the same command again to resume.

A Service gets its cluster IP and node ports back if they are free. The Secret of a
ServiceAccount's token gets a new token, and the plan names it. A webhook whose own
Service is among the objects is bypassed until its pods run.

objects refuses if a claim was made again since the backup and has another volume,
because workloads would start without their data. An object whose task had finished
would run again, so it comes back only if you name it. That applies to a Job, a pod,
or a custom resource such as an operator's backup. Other custom resources come back.
The claims of ephemeral volumes must be named too.

` + backupcmd.ObjectsHelp

func newRestoreObjects() *cobra.Command {
	var task approval.TaskFlags
	var selection backupcmd.ObjectFlags
	var o restore.ObjectOptions
	c := cli.InventoryArg(&cobra.Command{
		Use:   "objects INVENTORY [--before-deletion] [--from BACKUP] [KIND[/NAME]...]",
		Short: "Bring back a deleted namespace or single objects",
		Long:  restoreObjectsHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install restore objects --before-deletion -n shop inventory.yaml
  ha-install restore objects --before-deletion -n shop inventory.yaml deployment/web
  ha-install restore objects --from 2026-11-23T04-26-01Z --namespace shop inventory.yaml
  ha-install restore objects --from 2026-11-23T04-26-01Z -n shop --overwrite inventory.yaml configmap/prices`,
	})
	c.Args = cli.UsageArgs(cobra.MinimumNArgs(1))
	task.Add(c)
	selection.Add(c, "backup-directory")
	c.Flags().BoolVar(&o.Overwrite, "overwrite", false, "also replace objects that exist and differ")
	c.Flags().BoolVar(&o.KeepNewClaims, "keep-new-claims", false, "go on although claims no longer have the backup's volumes")
	c.Flags().BoolVar(&o.DeleteData, "delete-data", false, "let --overwrite scale a workload down so that claims are deleted")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := selection.Check(args[1:], true); err != nil {
			return err
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		selected, err := selection.Select(c, cluster, base, args[1:])
		if err != nil {
			return err
		}
		o.Set, o.Backup, o.Moment, o.Again = selected.Set, selected.Origin, selected.Moment, selected.Again
		return task.Run(c, args, approval.Task{Workflow: restore.Objects(o), Cluster: cluster, Base: base, Unchanged: "nothing to restore: the cluster has all selected objects"})
	}
	return c
}
