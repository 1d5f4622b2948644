package cmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/provision"
	"github.com/ha-install/ha-install/provision/phase"
)

func newReset() *cobra.Command {
	var flags runFlags
	var confirm string
	var snapshot snapshotFlags
	var options provision.ResetOptions
	c := inventoryArg(&cobra.Command{
		Use:   "reset INVENTORY",
		Short: "Take the cluster off its hosts, after its name is typed",
		Long: `reset stops the cluster and takes it off all hosts of the inventory. etcd's data
and /etc/kubernetes are moved aside on each host, never deleted. Afterwards
apply works again.

Before anything is stopped a verified snapshot of etcd is taken to this machine (see
"ha-install backup"). A cluster of which no member gives one any more is taken down
without, and it is said so. Where a backup fails for another reason, a full disk here
say, nothing is taken down, unless --no-backup is given.

` + interruptHelp,
	})
	flags.add(c)
	c.Flags().StringVar(&confirm, "confirm", "", "the cluster's name, instead of typing it")
	snapshot.add(c)
	c.Flags().BoolVar(&options.NoBackup, "no-backup", false, "take the cluster down without a snapshot from before")
	c.MarkFlagsMutuallyExclusive("no-backup", "backup-directory")
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := load(c, args[0])
		if err != nil {
			return err
		}
		if options.Backup, err = snapshot.options(cluster, base); err != nil {
			return err
		}
		if err := confirmName(c, cluster.Metadata.Name, confirm, "takes the cluster off all its hosts"); err != nil {
			return err
		}
		report, err := flags.begin(c, cluster, "nothing was taken down: no host of the inventory bears the marker of cluster "+cluster.Metadata.Name)
		if err != nil {
			return err
		}
		site, err := connectToChange(c, cluster, base, args)
		if err != nil {
			return report.refuse(c, err)
		}
		defer site.Close()
		run := &phase.Runner{Events: report.event, Stop: stopIn(c.Context())}
		return report.end(c, provision.ResetWorkflow(options).Run(c.Context(), site, nil, run), run.Tally)
	}
	return c
}

// confirmName has the cluster's name given, by flag or by hand.
func confirmName(c *cobra.Command, name, given, what string) error {
	if given == "" {
		fmt.Fprintf(c.ErrOrStderr(), "This %s. Type the cluster's name (%s) to go on: ", what, name)
		var err error
		if given, err = readName(c, "--confirm NAME"); err != nil {
			return err
		}
	}
	if given != name {
		return &usageError{fmt.Errorf("%q is not the name of the cluster, %q; nothing was changed", given, name)}
	}
	return nil
}
