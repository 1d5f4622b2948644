package verb

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

func addOutageFlag(c *cobra.Command, accept *bool) {
	c.Flags().BoolVar(accept, "accept-outage", false, "restart a cluster's only master, which stops the API meanwhile")
}

// outageFlags are for the verbs that restart masters, and back up only before an outage.
type outageFlags struct {
	accept bool
	backup backupcmd.SnapshotFlags
}

func (f *outageFlags) add(c *cobra.Command) {
	addOutageFlag(c, &f.accept)
	f.backup.Add(c)
	c.Flags().Lookup("backup-directory").Usage = `with --accept-outage: directory for the backup before the outage (default "backups" beside the inventory)`
}

// run runs a task, with the consent to an outage if it was given.
func (f *outageFlags) run(c *cobra.Command, args []string, flags *approval.TaskFlags, task approval.Task) error {
	if f.accept {
		o, err := f.backup.Options(task.Cluster, task.Base)
		if err != nil {
			return err
		}
		task.Workflow.Outage = snapshot.BeforeOutage(o)
	}
	return flags.Run(c, args, task)
}
