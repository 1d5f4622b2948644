package verb

import (
	"cmp"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
)

const shutdownHelp = `shutdown stops the whole cluster, and powers its hosts off. It first says how long the
certificates allow the cluster to stay off, and saves a verified backup on the masters.
It fetches that backup to this machine before it powers the masters off.

It cordons all Nodes, and ends the pods that have volumes with their own grace
periods: first those with network volumes, then those with local ones. Disruption
budgets do not apply. It then powers the workers off, stops all API servers, then
etcd, and powers the balancers and the masters off.

Power alone brings the control plane back. The Nodes take pods again after
"ha-install start". An interrupted shutdown is finished by the same command, or
given up by start.`

const startHelp = `start follows a shutdown. Power the hosts on before or after you run it.

It waits for all hosts to boot, compares their clocks, and renews certificates that have
expired. When the Nodes work, it lifts the shutdown's cordons together, so that pods do not
crowd onto the first hosts. Your own cordons stay. The run ends when the workloads are
as ready as before the shutdown.

If a host does not work, the others start without it. The run then names that host
and fails, and status says how to repair it.`

const (
	podTimeout  = 10 * time.Minute
	bootTimeout = 30 * time.Minute
)

func newShutdown() *cobra.Command {
	var f clusterFlags
	var o reboot.ShutdownOptions
	c := cli.InventoryArg(&cobra.Command{
		Use: "shutdown INVENTORY", Short: "Back up, stop the cluster, and power all hosts off",
		Long: shutdownHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install shutdown --plan inventory.yaml
  ha-install shutdown --confirm prod inventory.yaml`,
	})
	f.add(c)
	c.Flags().StringSliceVar(&o.Without, "leave-out", nil, "go on without these hosts if they do not answer")
	c.Flags().DurationVar(&o.PodTimeout, "pod-timeout", podTimeout, "how long to wait for the pods with each kind of volume to end")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := requireSecond("pod-timeout", o.PodTimeout); err != nil {
			return err
		}
		task, err := wholeClusterTask(c, args[0], &o)
		if err != nil {
			return err
		}
		if o.Backup, err = f.snapshot.Options(task.Cluster, task.Base); err != nil {
			return err
		}
		task.Workflow = reboot.Shutdown(o)
		return f.confirmAndRun(c, args, "stops all workloads, and powers all hosts off", task)
	}
	return c
}

func newStart() *cobra.Command {
	var f approval.TaskFlags
	var o reboot.ShutdownOptions
	c := cli.InventoryArg(&cobra.Command{
		Use: "start INVENTORY", Short: "Wait for the hosts after a shutdown, and start the workloads",
		Long: startHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install start inventory.yaml
  ha-install start --leave-out w-3 inventory.yaml`,
	})
	f.Add(c)
	c.Flags().StringSliceVar(&o.Without, "leave-out", nil, "neither wait for these hosts nor check them")
	addWorkloadWaitFlags(c, &o.Workloads)
	c.Flags().DurationVar(&o.Timeout, "timeout", bootTimeout, "how long to wait for the hosts to boot")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := cmp.Or(requireSecond("timeout", o.Timeout), requireSecond("workload-timeout", o.Workloads.Timeout)); err != nil {
			return err
		}
		task, err := wholeClusterTask(c, args[0], &o)
		if err != nil {
			return err
		}
		if !f.PlanOnly() {
			reboot.AwaitHosts(c.Context(), task.Cluster, task.Base, cli.Dial(c.Context()), o, func(text string) { fmt.Fprintln(c.ErrOrStderr(), text) })
		}
		task.Workflow, task.Unchanged = reboot.Start(o), "the cluster runs already"
		return f.Run(c, args, task)
	}
	return c
}

// wholeClusterTask loads the inventory, and checks the names of --leave-out.
func wholeClusterTask(c *cobra.Command, file string, o *reboot.ShutdownOptions) (task approval.Task, err error) {
	if task.Cluster, task.Base, err = cli.Load(c, file); err != nil {
		return task, err
	}
	hosts, err := hostsNamed(task.Cluster, o.Without...)
	o.Without = inventory.HostNames(hosts)
	return task, err
}
