package verb

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/workflow/renew"
)

const renewHelp = `renew reissues the certificates that are due (see --within), or all with --all. It
covers kubeadm's certificates for API servers, etcd, their clients and kubeconfigs,
and the kubelets' client certificates. It signs them with the CA set on each master,
and does not renew the CA set itself.

renew restarts every process that reads a renewed certificate. The process must serve
the new one, or have started after it was written, before renew moves to the next
master. A process that has not loaded its current files is restarted even if nothing
is due.

For each restart, renew moves etcd leadership and clients away from the master, and
checks quorum before and after. It keeps the old files in /var/lib/ha-install/before.

renew works without the API and without quorum. If certificates have expired, it first
writes the new files on all masters, which lets etcd members reconnect without a
restart. It restarts members that do not reconnect, since there is no quorum to lose.
It then restarts the masters one at a time, starting with those that are not serving.

renew needs every host. Use --lost to confirm that a host is off and will stay off.
renew refuses if any host reaches a lost master or balancer on any port. The other
masters must have quorum, for example two of three. With no vote to spare, etcd is
not restarted; it loads the new files anyway. At the end, renew prints what to do
about the lost hosts.

If too few masters remain for quorum, or a restore was interrupted, renew only
reissues the expired files. Its error names the command that recovers the cluster.
The same applies with one or two masters, where a restart would be an outage.
For an only master, --accept-outage backs up and then restarts it.

A failure stops the run before the next master. Run the same command again to
resume; after a finished run it changes nothing.`

// renewFlags are the flags of certs renew.
type renewFlags struct {
	task   approval.TaskFlags
	outage outageFlags
	within dayDuration
	all    bool
	lost   []string
}

func newCertsRenew() *cobra.Command {
	flags := renewFlags{within: dayDuration(defaultWithin)}
	c := cli.InventoryArg(&cobra.Command{
		Use:   "renew INVENTORY",
		Short: "Renew expiring or expired certificates, one master at a time",
		Long:  renewHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install certs renew --plan inventory.yaml
  ha-install certs renew inventory.yaml
  ha-install certs renew --lost cp-2,w-1 inventory.yaml
  ha-install certs renew --within 90d --yes inventory.yaml`,
	})
	flags.task.Add(c)
	flags.outage.add(c)
	c.Flags().Var(&flags.within, "within", "renew certificates that expire within this time: 30d, 12h")
	c.Flags().BoolVar(&flags.all, "all", false, "renew every certificate, whenever it expires")
	c.MarkFlagsMutuallyExclusive("within", "all")
	cli.LostFlag(c, &flags.lost, "unreachable hosts that you confirm are off and will stay off", inventory.RoleControlPlane, inventory.RoleWorker, inventory.RoleLoadBalancer)
	c.RunE = flags.renew
	return c
}

func (f *renewFlags) renew(c *cobra.Command, args []string) error {
	cluster, base, err := cli.Load(c, args[0])
	if err != nil {
		return err
	}
	o := renew.Options{Within: time.Duration(f.within), All: f.all}
	if cluster, o.Lost, err = renew.Target(cluster, f.lost); err != nil {
		return err
	}
	return f.outage.run(c, args, &f.task, approval.Task{
		Workflow: cli.WithLocalProbes(renew.Workflow(o)), Cluster: cluster, Base: base,
		Unchanged: "nothing to renew: no certificate expires within " + f.within.String() +
			", and every process uses its current files",
	})
}
