package verb

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
)

const beginMaintenanceHelp = `begin takes a host out of service, for work such as firmware, a disk or a new
release of its distribution. It drains the node, respecting disruption budgets. A
master then leaves the balancers and gives up etcd's leadership, and a balancer gives
up the VIP. Quorum is checked before and after.

The host's part of the cluster stays stopped through any number of boots, until
"ha-install maintenance end". The cluster remembers who took it out, when and why.
Other verbs go on without the host if they can, and none takes a second master down.

--off is for a node that is off already, and will return. Once it has been unreachable
from everywhere for two minutes, its pods and volumes are released to other nodes,
including those of StatefulSets. Any sign of life stops the command.`

const endMaintenanceHelp = `end returns a host to service. It runs preflight there, and repairs the software and
the files that the work has changed, as apply would. It then starts the host, renews
expired certificates, and proves it before it gets clients and pods. The run ends when
the workloads that were evicted are as ready as before.

end needs no other host. Without quorum, it skips the repairs and starts the host at once.`

type maintenanceFlags struct {
	task    approval.TaskFlags
	options reboot.MaintenanceOptions
}

func newMaintenance() *cobra.Command {
	c := &cobra.Command{Use: "maintenance", Short: "Take a host out of service, and back"}
	c.AddCommand(newBeginMaintenance(), newEndMaintenance())
	cli.Group(c)
	return c
}

func newBeginMaintenance() *cobra.Command {
	var f maintenanceFlags
	c := cli.HostArg(&cobra.Command{
		Use: "begin INVENTORY HOST", Short: "Drain a host, and stop its part of the cluster",
		Long: beginMaintenanceHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install maintenance begin --reason firmware inventory.yaml cp-2
  ha-install maintenance begin --off inventory.yaml w-1`,
	}, inventory.RoleControlPlane, inventory.RoleWorker, inventory.RoleLoadBalancer)
	f.task.Add(c)
	c.Flags().StringVar(&f.options.Reason, "reason", "", "why; status shows it to your colleagues")
	c.Flags().DurationVar(&f.options.Drain.Timeout, "drain-timeout", cordon.DefaultDrainTimeout, "how long to wait for the node to drain")
	c.Flags().BoolVar(&f.options.Drain.Force, "delete-unmanaged-pods", false, "also delete pods that no controller will recreate")
	addWorkloadFlags(c, &f.options.Workloads)
	c.Flags().BoolVar(&f.options.Off, "off", false, "the node is off already: release its pods and volumes to other nodes")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := requireSecond("drain-timeout", f.options.Drain.Timeout); err != nil {
			return err
		}
		return f.run(c, args, reboot.BeginMaintenance, " is out of service already")
	}
	return c
}

func newEndMaintenance() *cobra.Command {
	var f maintenanceFlags
	c := cli.HostArg(&cobra.Command{
		Use: "end INVENTORY HOST", Short: "Check, repair and start a host, and return it to service",
		Long: endMaintenanceHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install maintenance end --plan inventory.yaml cp-2
  ha-install maintenance end inventory.yaml cp-2`,
	}, inventory.RoleControlPlane, inventory.RoleWorker, inventory.RoleLoadBalancer)
	f.task.Add(c)
	addWorkloadWaitFlags(c, &f.options.Workloads)
	c.RunE = func(c *cobra.Command, args []string) error {
		return f.run(c, args, reboot.EndMaintenance, " is not out of service")
	}
	return c
}

func (f *maintenanceFlags) run(c *cobra.Command, args []string, workflow func(reboot.MaintenanceOptions) session.Workflow, unchanged string) error {
	if err := checkWorkloadFlags(f.options.Workloads); err != nil {
		return &exitcode.UsageError{Err: err}
	}
	cluster, base, err := cli.Load(c, args[0])
	if err != nil {
		return err
	}
	hosts, err := hostsNamed(cluster, args[1])
	if err != nil {
		return err
	}
	f.options.Host = hosts[0]
	return f.task.Run(c, args, approval.Task{
		Workflow: cli.WithLocalProbes(workflow(f.options)), Cluster: cluster, Base: base, Unchanged: hosts[0].Name + unchanged,
	})
}
