package verb

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
)

const recoverHelp = `recover repairs a cluster that has lost quorum: two of three masters are permanently
lost, or some or all masters have lost their etcd data. It inspects every reachable
master, reports their state, and chooses the way that loses the least data:

  bring-back  enough masters still have their data: start them. Nothing is lost
  survivor    rebuild etcd on the remaining masters from the most up-to-date
              member. Every write that reached that member is kept
  backup      restore this cluster's intact backup with the highest revision, if
              no master has data or that backup is more recent. It may lie on
              this machine, on a master or at a destination. The log of changes
              is added to it. A trial's backup is never taken for production

recover never rebuilds a cluster that has quorum. If a restore was interrupted before
it started the new cluster, --way bring-back abandons it and restarts what it stopped.
This also happens without the flag if the cluster has quorum.

survivor and backup work like "restore". All checks run before anything stops. Old
data is moved aside, never deleted, and old members cannot join the new cluster. If a
reachable master cannot take part (for example, a file is missing), recover first
stops its control plane. It cannot stop an unreachable host: use --lost to confirm that
the host is off and will stay off. recover refuses if any host reaches it on any port.
Lost masters are removed from the balancers. Reinstalled masters join at the end, as
in apply, or in a later run.

Old members that come back cannot merge with the new cluster. An old master that boots
asks the others first, and starts neither etcd nor keepalived if they have gone on
without it. Run recover again: it moves their data aside, resets their hosts and joins
them.

--plan changes nothing. If masters are only off, power them on instead.`

// ways are the values of --way.
var ways = []recovery.Way{recovery.WayBringBack, recovery.WaySurvivor, recovery.WayBackup}

func newRecover() *cobra.Command {
	var flags rebuildFlags
	var way string
	c := cli.InventoryArg(&cobra.Command{
		Use:   "recover INVENTORY",
		Short: "Recover a cluster that has lost quorum, with the least data loss",
		Long:  recoverHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install recover --plan inventory.yaml
  ha-install recover inventory.yaml
  ha-install recover --lost cp-2,cp-3 --confirm prod inventory.yaml`,
	})
	flags.add(c)
	var names []string
	for _, w := range ways {
		names = append(names, string(w))
	}
	c.Flags().StringVar(&way, "way", "", "override the automatic choice: "+strings.Join(names, ", "))
	_ = c.RegisterFlagCompletionFunc("way", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp)) // cannot fail: the flag exists
	cli.LostFlag(c, &flags.lost, "unreachable masters and balancers that you confirm are off and will stay off",
		inventory.RoleControlPlane, inventory.RoleLoadBalancer)
	c.RunE = func(c *cobra.Command, args []string) error {
		way = strings.ToLower(way)
		if way != "" && !slices.Contains(names, way) {
			return &exitcode.UsageError{Err: fmt.Errorf("--way %q: want one of %s", way, strings.Join(names, ", "))}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		o := recovery.Options{Way: recovery.Way(way), Lost: flags.lost}
		if o.Backup, o.Expected, err = flags.backup(c, cluster, base); err != nil {
			return err
		}
		return flags.rebuild(c, cluster, base, args, "rebuilds etcd on the remaining masters, or removes the old cluster from masters that came back",
			func(ctx context.Context, s *session.Session, tell func(string)) (session.Plan, error) {
				s.Operator = cli.LocalDialer(c.Context())
				if flags.confirm != "" { // nobody reads a plan, and the API is down meanwhile
					o.Unplanned = true
					return session.Plan{}, nil
				}
				plan, chosen, err := recovery.Plan(ctx, s, o, tell)
				o.Agreed = &chosen
				return plan, err
			},
			func() session.Workflow { return recovery.Workflow(o) })
	}
	return c
}
