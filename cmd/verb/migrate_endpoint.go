package verb

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/workflow/migrate/endpoint"
)

const migrateEndpointHelp = `endpoint moves a running cluster to the endpoint in the inventory: another VIP, DNS name,
port or balancer mode. Edit spec.endpoint and spec.loadBalancer first. Keep the old
balancers' hosts in the inventory until the end, unless the new mode is external.

The first run adds the new names to the API servers' certificates, and serves the new
endpoint beside the old one. When every node reaches it, it moves the kubelets,
kube-proxy and the pod network there. Old kubeconfigs keep working. Then, in your own
time, replace them with "ha-install kubeconfig". To go back, run the first command
again with the old endpoint in the inventory.

The second run, with --finish, removes the old listener, VIP and names. It refuses while
it sees a client of the old endpoint: a connection, a pod that was given the address, or
a Node that the inventory lacks. It cannot see other clients while they are idle.

Both runs also do what "ha-install apply" would, except that they join no node and leave
the addons alone. Run the same command again to resume.`

func newMigrateEndpoint() *cobra.Command {
	var task approval.TaskFlags
	var o endpoint.Options
	c := cli.InventoryArg(&cobra.Command{
		Use:   "endpoint INVENTORY",
		Short: "Move the cluster to another VIP, name, port or balancer mode",
		Long:  migrateEndpointHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install migrate endpoint --plan inventory.yaml
  ha-install migrate endpoint inventory.yaml
  ha-install migrate endpoint --finish inventory.yaml`,
	})
	task.Add(c)
	c.Flags().BoolVar(&o.Finish, "finish", false, "end the old endpoint")
	c.Flags().BoolVar(&o.IgnoreOldClients, "ignore-old-clients", false, "with --finish: go on although clients may still use the old endpoint")
	c.RunE = func(c *cobra.Command, args []string) error {
		unchanged := "nothing to move: the nodes use the inventory's endpoint"
		if o.Finish {
			unchanged = "nothing to finish: no change of the endpoint is under way"
		} else if o.IgnoreOldClients {
			return &exitcode.UsageError{Err: errors.New("--ignore-old-clients needs --finish")}
		}
		return task.Do(c, args, endpoint.Workflow(o), unchanged)
	}
	return c
}
