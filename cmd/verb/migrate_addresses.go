package verb

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/migrate/addresses"
)

const migrateAddressesHelp = `addresses takes the cluster to the new addresses of its hosts. Give the hosts those
addresses yourself, and write them into the inventory. The Nodes, their local volumes
and all data stay.

While etcd has quorum, each moved master keeps its member. Hosts that have lost their
old address return together. Those that have both move one at a time, without an outage.

Without quorum, as after all hosts were carried to another network, etcd is rebuilt
from the most recent log of a majority of the masters. That loses no acknowledged
write, and needs no backup. The VIP and the endpoint may then change too.

A host's key is verified against the known_hosts entry of its old address, and then
added for the new one. The old addresses come from a master that has not moved, or
from --from. A copy of a host whose original still runs is refused.

A failure stops the run. Run the same command again to resume.`

func newMigrateAddresses() *cobra.Command {
	var f clusterFlags
	var o addresses.Options
	var from string
	c := cli.InventoryArg(&cobra.Command{
		Use: "addresses INVENTORY", Short: "Take the cluster to the new addresses of its hosts",
		Long: migrateAddressesHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install migrate addresses --plan inventory.yaml
  ha-install migrate addresses --from old.yaml --confirm prod inventory.yaml`,
	})
	f.add(c)
	c.Flags().StringVar(&from, "from", "", "the `INVENTORY` with the old addresses, whose host keys are known")
	_ = c.MarkFlagFilename("from", "yaml", "yml") // cannot fail: the flag exists
	cli.LostFlag(c, &o.Lost, "without quorum: unreachable masters and balancers that you confirm are off and will stay off", inventory.RoleControlPlane, inventory.RoleLoadBalancer)
	c.Flags().BoolVar(&o.AcceptLoss, "accept-data-loss", false, "rebuild etcd although a majority of the masters is lost")
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := cli.LoadToRepair(c, args[0])
		if err != nil {
			return err
		}
		if o.Backup, err = f.snapshot.Options(cluster, base); err != nil {
			return err
		}
		former, err := formerInventory(c, from, cluster, base)
		if err != nil {
			return err
		}
		c.SetContext(sshconn.WithFormerAddresses(c.Context(), former))
		return f.confirmAndRun(c, args, "restarts hosts at their new addresses; they must not be copies of hosts that run elsewhere", approval.Task{
			Workflow: rememberingKeys(c, cli.WithLocalProbes(addresses.Workflow(o))), Cluster: cluster, Base: base, Unchanged: "no host has a new address",
		})
	}
	return c
}

// formerInventory returns nil if there is no file, and no master with a known key has the last applied one.
func formerInventory(c *cobra.Command, file string, cluster *inventory.Cluster, base string) (former *inventory.Cluster, err error) {
	if file != "" {
		if former, _, err = cli.Load(c, file); err == nil && former.Metadata.Name != cluster.Metadata.Name {
			err = &exitcode.UsageError{Err: fmt.Errorf("--from: %s describes cluster %s, not %s", file, former.Metadata.Name, cluster.Metadata.Name)}
		}
		return former, err
	}
	masters := *cluster
	masters.Spec.Hosts = cluster.ControlPlanes()
	s := cli.Connect(c, &masters, base)
	defer func() { _ = s.Close() }() // it has only read
	if last, err := history.LastApplied(c.Context(), s); err == nil {
		// Withheld values keep it from being a valid inventory. A key that stays unknown asks for --from.
		_ = yaml.Unmarshal([]byte(last.Inventory), &former)
	}
	return former, nil
}

// rememberingKeys adds the new addresses to known_hosts once the run has accepted the hosts. Every later verb needs them.
func rememberingKeys(c *cobra.Command, w session.Workflow) session.Workflow {
	open := w.Open
	w.Open = func(ctx context.Context, s *session.Session) (session.Job, error) {
		job, err := open(ctx, s)
		begin, verified := job.Begin, s.Connected(s.Cluster.Spec.Hosts)
		job.Begin = func(ctx context.Context) error {
			if err := begin(ctx); err != nil || s.Planning() {
				return err
			}
			for _, ih := range verified {
				config, err := sshconn.ConfigFor(ctx, s.Cluster, ih, s.BaseDir)
				if err != nil {
					return err
				}
				if file, err := sshconn.RememberMoved(config); err != nil {
					fmt.Fprintf(c.ErrOrStderr(), "warning: other verbs do not know the key of %s yet: %v\n", ih.Name, err)
				} else if file != "" {
					fmt.Fprintf(c.ErrOrStderr(), "%s: added %s to %s\n", ih.Name, config.Address, file)
				}
			}
			return nil
		}
		return job, err
	}
	return w
}
