package verb

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/workflow/reset"
)

func newReset() *cobra.Command {
	var flags progress.RunFlags
	var confirm string
	var snapshot backupcmd.SnapshotFlags
	var options reset.Options
	var evenAdopted, dryRun bool
	c := cli.InventoryArg(&cobra.Command{
		Use:   "reset INVENTORY",
		Short: "Remove the cluster from all its hosts",
		Long: `reset stops the cluster and removes it from all hosts in the inventory, after you
type its name. Afterwards you can run apply again.

reset first saves a verified etcd snapshot on this machine (see "ha-install backup").
If no member can provide one, reset says so and continues. If the backup fails for
another reason, such as a full local disk, reset stops. --no-backup skips the backup.

At the end, reset moves the backups that lie on the masters to this machine, and deletes
the cluster's keys, credentials, data and logs from the hosts. The masters keep theirs
unless this machine has a backup with keys that was taken with quorum. --keep-secrets
keeps them on all hosts.

An adopted cluster also needs --even-if-adopted.

` + cli.InterruptHelp,
	})
	flags.Add(c)
	c.Flags().StringVar(&confirm, "confirm", "", "confirm with the cluster's name instead of typing it")
	cli.DryRunFlag(c, &dryRun)
	snapshot.AddLocal(c)
	c.Flags().BoolVar(&options.NoBackup, "no-backup", false, "do not take a backup first")
	addKeepSecrets(c, &options.KeepSecrets)
	c.Flags().BoolVar(&evenAdopted, "even-if-adopted", false, "also remove a cluster that ha-install did not make")
	c.MarkFlagsMutuallyExclusive("no-backup", "backup-directory")
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		if cluster.IsAdopted() && !evenAdopted {
			return &exitcode.UsageError{Err: errors.New("this cluster was adopted, and reset would destroy it; apply cannot rebuild its balancer or pod network\n" +
				"run: ha-install adopt --undo INVENTORY to end only the adoption, or add --even-if-adopted")}
		}
		if options.Backup, err = snapshot.Options(cluster, base); err != nil {
			return err
		}
		task := approval.Task{
			Workflow: reset.Workflow(options), Cluster: cluster, Base: base, Flags: flags,
			Unchanged: "nothing was taken down: no host in the inventory is marked as part of cluster " + cluster.Metadata.Name,
		}
		if dryRun {
			return task.ShowPlan(c)
		}
		if err := cli.ConfirmName(c, cluster.Metadata.Name, confirm, "removes the cluster from all its hosts"); err != nil {
			return err
		}
		return task.Run(c, args)
	}
	return c
}
