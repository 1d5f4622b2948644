package cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/reset"
)

func newReset() *cobra.Command {
	var flags runFlags
	var confirm string
	var snapshot snapshotFlags
	var options reset.Options
	c := inventoryArg(&cobra.Command{
		Use:   "reset INVENTORY",
		Short: "Remove the cluster from all its hosts",
		Long: `reset stops the cluster and removes it from all hosts in the inventory, after you
type its name. etcd's data and /etc/kubernetes are moved aside on each host, never
deleted. Afterwards you can run apply again.

reset first saves a verified etcd snapshot on this machine (see "ha-install backup").
If no member can provide one, reset says so and continues. If the backup fails for
another reason, such as a full local disk, reset stops. --no-backup skips the backup.

` + interruptHelp,
	})
	flags.add(c)
	c.Flags().StringVar(&confirm, "confirm", "", "confirm with the cluster's name instead of typing it")
	snapshot.add(c)
	c.Flags().BoolVar(&options.NoBackup, "no-backup", false, "do not take a backup first")
	c.MarkFlagsMutuallyExclusive("no-backup", "backup-directory")
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := load(c, args[0])
		if err != nil {
			return err
		}
		if options.Backup, err = snapshot.options(cluster, base); err != nil {
			return err
		}
		if err := confirmName(c, cluster.Metadata.Name, confirm, "removes the cluster from all its hosts"); err != nil {
			return err
		}
		report, err := flags.begin(c, cluster, "nothing was taken down: no host in the inventory is marked as part of cluster "+cluster.Metadata.Name)
		if err != nil {
			return err
		}
		site, err := connectToChange(c, cluster, base, args)
		if err != nil {
			return report.refuse(c, err)
		}
		defer site.Close()
		run := &phase.Runner{Events: report.event, Stop: stopIn(c.Context())}
		return report.end(c, reset.Workflow(options).Run(c.Context(), site, nil, run), run.Tally)
	}
	return c
}

// confirmName checks that given is the cluster's name, and prompts if given is empty.
func confirmName(c *cobra.Command, name, given, what string) error {
	if given == "" {
		fmt.Fprintf(c.ErrOrStderr(), "This %s. Type the cluster's name (%s) to continue: ", what, name)
		var err error
		if given, err = readName(c, "--confirm NAME"); err != nil {
			return err
		}
	}
	if given != name {
		return &usageError{Err: fmt.Errorf("%q is not the name of the cluster, %q; nothing was changed", given, name)}
	}
	return nil
}
