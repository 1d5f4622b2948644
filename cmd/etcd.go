package cmd

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/maintain"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status"
	"github.com/ha-install/ha-install/provision/units"
)

func newEtcd() *cobra.Command {
	c := &cobra.Command{Use: "etcd", Short: "Inspect and maintain etcd"}
	alarms := &cobra.Command{Use: "alarms", Short: "List and clear etcd alarms"}
	alarms.AddCommand(newEtcdAlarmsList(), newEtcdAlarmsDisarm())
	group(alarms)
	c.AddCommand(newEtcdMembers(), newEtcdDefragment(), alarms, newEtcdMoveLeader())
	group(c)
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
	return lookAtMembers(&cobra.Command{
		Use:   "members INVENTORY",
		Short: "Show etcd's members: votes, versions, databases, alarms; nothing is changed",
		Long: `members queries every master over SSH, so it needs neither the API nor quorum. It
matches members to hosts by peer URL. A member that matches no host is shown as a
ghost. Masters without a member are listed too.

` + membersHelp,
		Example: `  ha-install etcd members inventory.yaml
  ha-install etcd members -o json inventory.yaml`,
	}, renderMembers)
}

func newEtcdAlarmsList() *cobra.Command {
	return lookAtMembers(&cobra.Command{
		Use:     "list INVENTORY",
		Short:   "Show which member has raised which alarm, and the remedy; nothing is changed",
		Long:    "list queries every master over SSH.\n\n" + membersHelp,
		Example: "  ha-install etcd alarms list inventory.yaml",
	}, renderAlarms)
}

// lookAtMembers makes c a read-only verb that renders the state of etcd's members.
func lookAtMembers(c *cobra.Command, render func(io.Writer, status.EtcdMembers) error) *cobra.Command {
	return looking(c, status.ListEtcdMembers, render, func(all status.EtcdMembers) error { return statusError(all.State) })
}

// renderMembers prints the table of etcd members.
func renderMembers(out io.Writer, all status.EtcdMembers) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "HOST\tMEMBER\tID\tPEER URL\tROLE\tSTATE\tVERSION\tDB\tIN USE\tQUOTA\tBEHIND\tALARMS")
	var why []string
	for _, m := range all.Members {
		role, behind := string(m.Role), "-"
		if m.Leader {
			role = "leader"
		}
		if m.Version != "" {
			behind = fmt.Sprint(m.Behind)
		}
		fmt.Fprintln(w, strings.Join([]string{dash(m.Host), dash(m.Name), hexID(m.ID), m.PeerURL, dash(role), string(m.State), dash(m.Version),
			dbBytes(m.DBSize), dbBytes(m.DBInUse), dbBytes(m.DBQuota), behind, dash(strings.Join(m.Alarms, ","))}, "\t"))
		if m.Why != "" {
			why = append(why, m.Name+": "+m.Why)
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	renderList(out, "problems", why)
	_, err := fmt.Fprintf(out, "\n%s   %s  leader %s  (%s)\n", all.Quorum, all.State, cmp.Or(all.Leader, "-"), all.Took)
	return err
}

// renderAlarms prints each etcd alarm with its remedy.
func renderAlarms(out io.Writer, all status.EtcdMembers) error {
	if len(all.Alarms) == 0 {
		said := "no alarm is raised"
		if !all.State.HasQuorum() {
			said = "no alarm is known"
		}
		_, err := fmt.Fprintf(out, "%s  (%s)\n", said, all.State)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ALARM\tHOST\tMEMBER\tDB\tIN USE\tQUOTA\tWHAT TO DO")
	for _, a := range all.Alarms {
		var of status.EtcdMember
		for _, m := range all.Members {
			if m.ID == a.Member {
				of = m
			}
		}
		fmt.Fprintln(w, strings.Join([]string{a.Kind, dash(a.Host), hexID(a.Member), dbBytes(of.DBSize), dbBytes(of.DBInUse), dbBytes(of.DBQuota), a.Remedy}, "\t"))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "\n%s  (%s)\n", all.State, all.Took)
	return err
}

func hexID(id quorum.MemberID) string {
	if id == 0 {
		return "-"
	}
	return id.String()
}

func dbBytes(n int64) string {
	if n <= 0 {
		return "-"
	}
	return units.Bytes(n)
}

// choreFlags are the flags of an etcd maintenance verb.
type choreFlags struct {
	run    runFlags
	agreed agreement
	only   bool // --plan
}

func (f *choreFlags) add(c *cobra.Command) {
	f.run.add(c)
	c.Flags().BoolVar(&f.only, "plan", false, "only show the plan; change nothing")
	c.Flags().BoolVar(&f.agreed.yes, "yes", false, "do not ask for confirmation")
	c.MarkFlagsMutuallyExclusive("yes", "plan")
}

// do plans the task, gets it approved and runs it. none is the message for a run
// that changes nothing.
func (f *choreFlags) do(c *cobra.Command, args []string, chore session.Workflow, none string) error {
	cluster, base, err := load(c, args[0])
	if err != nil {
		return err
	}
	if f.only {
		return planOnly(c, cluster, base, f.run, func(site *session.Session, tell func(string)) (session.Plan, error) {
			return chore.Plan(c.Context(), site, tell)
		})
	}
	report, err := f.run.begin(c, cluster, none)
	if err != nil {
		return err
	}
	site, err := connectToChange(c, cluster, base, args)
	if err != nil {
		return report.refuse(c, err)
	}
	defer site.Close()
	f.agreed.make = func(c *cobra.Command, site *session.Session) (session.Plan, error) {
		return chore.Plan(c.Context(), site, nil)
	}
	return f.agreed.carryOut(c, site, f.run, report, func(plan *session.Plan, run *phase.Runner) error {
		return chore.Run(c.Context(), site, plan, run)
	})
}

func newEtcdDefragment() *cobra.Command {
	var f choreFlags
	var all bool
	c := inventoryArg(&cobra.Command{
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

` + interruptHelp + "\n\n" + eventHelp,
		Example: `  ha-install etcd defragment --plan inventory.yaml
  ha-install etcd defragment inventory.yaml
  ha-install etcd defragment --all --yes inventory.yaml`,
	})
	f.add(c)
	c.Flags().BoolVar(&all, "all", false, "defragment every member, however little space it frees")
	c.RunE = func(c *cobra.Command, args []string) error {
		return f.do(c, args, maintain.Defragment(all), "nothing to defragment: no database would become much smaller (--all does it anyway)")
	}
	return c
}

func newEtcdAlarmsDisarm() *cobra.Command {
	var f choreFlags
	c := inventoryArg(&cobra.Command{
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

` + interruptHelp + "\n\n" + eventHelp,
		Example: `  ha-install etcd alarms disarm --plan inventory.yaml
  ha-install etcd alarms disarm inventory.yaml`,
	})
	f.add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return f.do(c, args, maintain.DisarmAlarms(), "no alarm is raised")
	}
	return c
}

func newEtcdMoveLeader() *cobra.Command {
	var f choreFlags
	c := hostArg(&cobra.Command{
		Use:   "move-leader INVENTORY [HOST]",
		Short: "Move etcd leadership to another member",
		Long: `move-leader moves etcd leadership to the member on HOST, by default to the healthy
follower with the fastest disk. It checks quorum before and after. If HOST is
already the leader, it changes nothing.

` + interruptHelp + "\n\n" + eventHelp,
		Example: `  ha-install etcd move-leader inventory.yaml
  ha-install etcd move-leader inventory.yaml cp-2`,
	}, inventory.RoleControlPlane)
	c.Args = usage(cobra.RangeArgs(1, 2))
	f.add(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		to := ""
		if len(args) > 1 {
			to = args[1]
		}
		return f.do(c, args, maintain.MoveLeader(to), "leadership does not need to move")
	}
	return c
}
