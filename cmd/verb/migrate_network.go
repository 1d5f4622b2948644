package verb

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/migrate/network"
)

const migrateNetworkHelp = `network moves a running cluster from flannel to Cilium, or adds IPv6 to one with flannel.
The inventory says which.

For Cilium, first set spec.network.cni.plugin to cilium, and spec.network.cni.port to a
port that flannel does not use, such as 8473.

It drains one node at a time, workers first, and starts Cilium there. The next node
waits until DNS and the pod network work on every node, and the evicted workloads are as
ready as before. Pods of both networks reach each other all the time. Each node keeps
its pod subnet, and no host is rebooted. flannel is removed at the end.

NetworkPolicies protect no pod on a moved node until all nodes have moved. If the cluster
enforces any, the command asks for --suspend-policies. To go back before the last node
has moved, run it with the former inventory.

For IPv6, first set spec.network.ipv6 and each node's ipv6Address. The masters restart one
at a time. Each node is then drained twice: for its Node to be made again with an IPv6
subnet, and for its pods to get IPv6 addresses. NetworkPolicies hold all the time. There
is no way back.

It also does what "ha-install apply" would, except that it joins no node and leaves the
addons alone. Run the same command again to resume.`

func newMigrateNetwork() *cobra.Command {
	var task approval.TaskFlags
	var o network.Options
	c := cli.InventoryArg(&cobra.Command{
		Use:   "network INVENTORY",
		Short: "Move the cluster from flannel to Cilium, or add IPv6, one node at a time",
		Long:  migrateNetworkHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install migrate network --plan inventory.yaml
  ha-install migrate network inventory.yaml`,
	})
	task.Add(c)
	c.Flags().BoolVar(&o.SuspendPolicies, "suspend-policies", false, "go on although NetworkPolicies protect no pod on a moved node until the end")
	c.Flags().DurationVar(&o.Drain.Timeout, "drain-timeout", cordon.DefaultDrainTimeout, "how long to wait for each node to drain")
	c.Flags().BoolVar(&o.Drain.Force, "delete-unmanaged-pods", false, "also delete pods that no controller will recreate")
	addWorkloadFlags(c, &o.Workloads)
	c.RunE = func(c *cobra.Command, args []string) error {
		if o.Drain.Timeout < time.Second {
			return &exitcode.UsageError{Err: errors.New("--drain-timeout needs a second or more")}
		}
		if err := checkWorkloadFlags(o.Workloads); err != nil {
			return &exitcode.UsageError{Err: err}
		}
		return task.Do(c, args, network.Workflow(o), "nothing to move: the nodes use the inventory's pod network")
	}
	return c
}
