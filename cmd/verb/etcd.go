package verb

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/cmd/view/tables"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/workflow/etcdops"
)

func newEtcd() *cobra.Command {
	c := &cobra.Command{Use: "etcd", Short: "Inspect and maintain etcd"}
	alarms := &cobra.Command{Use: "alarms", Short: "List and clear etcd alarms"}
	alarms.AddCommand(newEtcdAlarmsList(), newEtcdAlarmsDisarm())
	cli.Group(alarms)
	c.AddCommand(newEtcdMembers(), newEtcdDefragment(), alarms, newEtcdMoveLeader())
	cli.Group(c)
	return c
}

// membersHelp is the contract of -o json.
const membersHelp = `The exit code is the quorum verdict, as for "ha-install status".

-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
  state, reasons, numbers  the quorum verdict
  members  id (hexadecimal), name, host ("" if not in the inventory), peerURL,
           role, leader, state, version; dbSize, dbInUse and dbQuota in bytes;
           behind: raft log entries not yet applied
  alarms   member, host, kind, remedy`

func newEtcdMembers() *cobra.Command {
	return membersVerb(&cobra.Command{
		Use:   "members INVENTORY",
		Short: "Show etcd's members: votes, versions, databases, alarms; nothing is changed",
		Long: `members queries every master over SSH, so it needs neither the API nor quorum. It
matches members to hosts by peer URL. A member that matches no host is shown as a
ghost. Masters without a member are listed too.

` + membersHelp,
		Example: `  ha-install etcd members inventory.yaml
  ha-install etcd members -o json inventory.yaml`,
	}, tables.RenderMembers)
}

func newEtcdAlarmsList() *cobra.Command {
	return membersVerb(&cobra.Command{
		Use:     "list INVENTORY",
		Short:   "Show which member has raised which alarm, and the remedy; nothing is changed",
		Long:    "list queries every master over SSH.\n\n" + membersHelp,
		Example: "  ha-install etcd alarms list inventory.yaml",
	}, tables.RenderAlarms)
}

// membersVerb makes c a read-only verb that renders the state of etcd's members.
func membersVerb(c *cobra.Command, render func(io.Writer, status.EtcdMembers) error) *cobra.Command {
	return cli.ReadOnlyVerb(c, status.ListEtcdMembers, render, func(all status.EtcdMembers) error { return exitcode.StatusError(all.State) })
}

func newEtcdDefragment() *cobra.Command {
	var f approval.TaskFlags
	var all bool
	c := cli.InventoryArg(&cobra.Command{
		Use:   "defragment INVENTORY",
		Short: "Reclaim free space in etcd's databases, one member at a time",
		Long: `defragment rewrites each member's database to free the space left by deleted and
compacted records. Meanwhile the member and its API server do not answer, and their
clients wait. So defragment handles one member at a time. The leader goes last,
after leadership has moved. The other members must be healthy and have quorum. The
balancers send the master no new clients, and the next member starts only when
this one is back in service.

A member is skipped if it would free less than a fifth of its database, or less
than 8 MiB. --all skips none.

A failure stops the run. Run the same command again to resume.

` + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install etcd defragment --plan inventory.yaml
  ha-install etcd defragment inventory.yaml
  ha-install etcd defragment --all --yes inventory.yaml`,
	})
	f.Add(c)
	c.Flags().BoolVar(&all, "all", false, "defragment every member, however little space it frees")
	c.RunE = func(c *cobra.Command, args []string) error {
		return f.Do(c, args, etcdops.Defragment(all), "nothing to defragment: no database would become much smaller (--all does it anyway)")
	}
	return c
}

func newEtcdAlarmsDisarm() *cobra.Command {
	var f approval.TaskFlags
	c := cli.InventoryArg(&cobra.Command{
		Use:   "disarm INVENTORY",
		Short: "Free space in etcd's databases and clear NOSPACE alarms",
		Long: `disarm clears the NOSPACE alarm that a member raises when its database reaches the
quota. During the alarm, the cluster rejects all writes except deletions. Each step
is verified before the next:

  1. Compact old revisions, which frees space inside the databases.
  2. Shrink the databases as "ha-install etcd defragment" does, the leader last.
  3. Clear the alarms, if every database is below 95 % of its quota.
  4. Check that all members vote, accept a write and hold the same data.

If a database is still too full after step 2, the alarm stays: the next write would
raise it again. First delete what fills it, or raise the quota.

disarm refuses a CORRUPT alarm: that member's data differs from the others'.

A failure stops the run. Run the same command again to resume.
Without an alarm, disarm does nothing.

` + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install etcd alarms disarm --plan inventory.yaml
  ha-install etcd alarms disarm inventory.yaml`,
	})
	f.Add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return f.Do(c, args, etcdops.DisarmAlarms(), "no alarm is raised")
	}
	return c
}

func newEtcdMoveLeader() *cobra.Command {
	var f approval.TaskFlags
	c := cli.HostArg(&cobra.Command{
		Use:   "move-leader INVENTORY [HOST]",
		Short: "Move etcd leadership to another member",
		Long: `move-leader moves etcd leadership to the member on HOST, by default to the healthy
follower with the fastest disk. It checks quorum before and after. If HOST is
already the leader, it changes nothing.

` + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install etcd move-leader inventory.yaml
  ha-install etcd move-leader inventory.yaml cp-2`,
	}, inventory.RoleControlPlane)
	c.Args = cli.UsageArgs(cobra.RangeArgs(1, 2))
	f.Add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		to := ""
		if len(args) > 1 {
			to = args[1]
		}
		return f.Do(c, args, etcdops.MoveLeader(to), "leadership does not need to move")
	}
	return c
}
