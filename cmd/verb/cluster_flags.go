package verb

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
)

// clusterFlags are those of a verb that takes a backup, and is confirmed with the cluster's name.
type clusterFlags struct {
	run      progress.RunFlags
	approve  approval.HostApproval
	snapshot backupcmd.SnapshotFlags
}

func (f *clusterFlags) add(c *cobra.Command) {
	f.run.Add(c)
	f.snapshot.Add(c)
	c.Flags().BoolVar(&f.approve.PlanOnly, "plan", false, "only show the plan; change nothing")
	c.Flags().StringVar(&f.approve.Confirm, "confirm", "", "confirm with the cluster's name instead of typing it")
	c.MarkFlagsMutuallyExclusive("plan", "confirm")
}

// confirmAndRun completes the prompt "This ..." with what.
func (f *clusterFlags) confirmAndRun(c *cobra.Command, args []string, what string, task approval.Task) error {
	f.approve.Hosts, f.approve.OfCluster, f.approve.What, task.Flags = []string{task.Cluster.Metadata.Name}, true, what, f.run
	return f.approve.Run(c, args, task)
}

// hostsNamed finds hosts whatever the case of their names.
func hostsNamed(cluster *inventory.Cluster, names ...string) (hosts []inventory.Host, _ error) {
	for _, name := range names {
		name = strings.ToLower(strings.TrimSpace(name))
		ih, known := cluster.HostByName(name)
		if !known {
			return nil, &exitcode.UsageError{Err: fmt.Errorf("the inventory has no host %q; it has %s", name, strings.Join(inventory.HostNames(cluster.Spec.Hosts), ", "))}
		}
		hosts = append(hosts, ih)
	}
	return hosts, nil
}
