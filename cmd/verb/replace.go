package verb

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/members"
)

const replaceHelp = `replace replaces a permanently lost master. That may be any master, including the
first one, the holder of the virtual IP or the etcd leader.

With --with NEWHOST, another host replaces it. List both as masters in the inventory.
The lost master must be dead, and nothing runs on it. For two minutes, replace probes
its ports from this machine and every host, and watches etcd and its Node's lease.
Any sign of life, even a slow answer or a refused connection, stops replace before it
changes anything. The time for which the cluster has already missed the host counts,
so ten seconds are enough for one that died long ago. By typing the host's name you
confirm that it will stay off. Afterwards, delete it from the inventory.

If the old host takes a login and works, --with moves its work instead. That host may
also be a worker. The new host joins first, and the old one is then drained, removed
and wiped, as by "ha-install remove". A pod with a local volume stops the run before
any change.

Without --with, the host keeps its name and addresses: it was reinstalled, or lost its
etcd data. Its remaining cluster files are moved aside, never deleted, before its
member is removed. A reinstalled host has a new SSH host key; put that in the
inventory first.

Without --with, a living worker gets a new container runtime, and so does a master
whose containers fail. replace drains the node if it can, moves containerd's state
aside, and brings software and images back. The Node and its local volumes stay.

If several masters are lost, name them all in one command. --with then lists every host
that joins, whether new or returning under its own name. replace removes all lost
members, one at a time, before the first join: no member is added while a voter is
down. With fewer new hosts than lost ones, the cluster shrinks. With none, use
"ha-install remove --dead". Name dead workers too; replace removes their Nodes.

For a lost master, replace checks quorum and saves a verified etcd snapshot, first on the
masters (see "ha-install backup"). It removes the lost member by its ID and deletes its
Node. The new host then joins as in apply: the balancers are updated, and a learner is
added and promoted once it has caught up. Without quorum, replace changes nothing; use
"ha-install recover".

A failure stops the run. Run the same command again to resume.`

// replaceFlags are the flags of replace.
type replaceFlags struct {
	run      progress.RunFlags
	approve  approval.HostApproval
	with     []string
	snapshot backupcmd.SnapshotFlags
	living   members.HandOverOptions
}

func newReplace() *cobra.Command {
	var f replaceFlags
	c := cli.HostArg(&cobra.Command{
		Use:   "replace INVENTORY HOST...",
		Short: "Replace a lost master, or a living host with a new one or with itself",
		Long:  replaceHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install replace --plan --with cp-4 inventory.yaml cp-2
  ha-install replace --with cp-4 inventory.yaml cp-2
  ha-install replace --confirm cp-2 inventory.yaml cp-2
  ha-install replace --with cp-6,cp-7 inventory.yaml cp-4 cp-5`,
	}, inventory.RoleControlPlane, inventory.RoleWorker)
	c.Args = cli.UsageArgs(cobra.MinimumNArgs(2))
	f.run.Add(c)
	flags := c.Flags()
	flags.StringSliceVar(&f.with, "with", nil, "the replacement `HOST`; separate several with commas (default: the same host, reinstalled or without its data)")
	_ = c.RegisterFlagCompletionFunc("with", func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return cli.HostNames(args[0], []inventory.Role{inventory.RoleControlPlane, inventory.RoleWorker}), cobra.ShellCompDirectiveNoFileComp
	}) // cannot fail: the flag exists
	flags.BoolVar(&f.approve.PlanOnly, "plan", false, "only show the plan; change nothing")
	flags.StringVar(&f.approve.Confirm, "confirm", "", "confirm with the lost host's name instead of typing it; separate several with commas")
	c.MarkFlagsMutuallyExclusive("confirm", "plan")
	f.snapshot.Add(c)
	flags.DurationVar(&f.living.DrainTimeout, "drain-timeout", cordon.DefaultDrainTimeout, "how long to wait for a living node to drain")
	flags.BoolVar(&f.living.DeleteUnmanaged, "delete-unmanaged-pods", false, "also delete pods that no controller will recreate")
	addKeepSecrets(c, &f.living.KeepSecrets)
	addWorkloadFlags(c, &f.living.Workloads)
	c.RunE = f.replace
	return c
}

func (f *replaceFlags) replace(c *cobra.Command, args []string) error {
	lost := args[1:]
	if approval.SameNames(f.with, lost) {
		return &exitcode.UsageError{Err: errors.New("--with names the lost host itself; leave it out if the host returns under the same name")}
	}
	if err := cmp.Or(requireSecond("drain-timeout", f.living.DrainTimeout), checkWorkloadFlags(f.living.Workloads)); err != nil {
		return &exitcode.UsageError{Err: err}
	}
	cluster, base, err := cli.LoadToRepair(c, args[0])
	if err != nil {
		return err
	}
	if f.living.Old, f.living.With = lost, f.with; members.Living(c.Context(), cluster, base, cli.Dial(c.Context()), f.living) {
		return f.handOver(c, args, cluster, base)
	}
	if len(f.with) == 0 && members.Decayed(c.Context(), cluster, base, cli.Dial(c.Context()), lost) {
		return f.rebuild(c, args, cluster, base)
	}
	target, options, err := members.ReplaceTarget(cluster, lost, f.with)
	if err != nil {
		return err
	}
	if options.Backup, err = f.snapshot.Options(cluster, base); err != nil {
		return err
	}
	f.approve.Hosts, f.approve.What = lost, describeReplacement(lost, options.With)
	return f.approve.Run(c, args, approval.Task{
		Workflow: cli.WithLocalProbes(members.Replace(options)), Cluster: target, Base: base, Flags: f.run,
		Unchanged: "nothing to replace: " + strings.Join(options.With, ", ") + " already replaced " + strings.Join(lost, ", "),
	})
}

func (f *replaceFlags) handOver(c *cobra.Command, args []string, cluster *inventory.Cluster, base string) (err error) {
	if f.living.Backup, err = f.snapshot.Options(cluster, base); err != nil {
		return err
	}
	old, with := strings.Join(f.living.Old, ", "), strings.Join(f.with, ", ")
	f.approve.Hosts, f.approve.What = f.living.Old, "joins "+with+", and then removes the living "+old+" from the cluster"
	return f.approve.Run(c, args, approval.Task{
		Workflow: members.HandOver(f.living), Cluster: cluster, Base: base, Flags: f.run, Unchanged: "nothing to replace: " + with + " already replaced " + old,
	})
}

func (f *replaceFlags) rebuild(c *cobra.Command, args []string, cluster *inventory.Cluster, base string) error {
	o := members.RebuildOptions{Hosts: args[1:], DrainTimeout: f.living.DrainTimeout, DeleteUnmanaged: f.living.DeleteUnmanaged, Workloads: f.living.Workloads}
	f.approve.Hosts, f.approve.What = o.Hosts, "ends all containers on "+strings.Join(o.Hosts, ", ")+", and sets the container runtime up anew there"
	return f.approve.Run(c, args, approval.Task{Workflow: members.Rebuild(o), Cluster: cluster, Base: base, Flags: f.run})
}

// describeReplacement describes a replacement for the confirmation prompt.
func describeReplacement(lost, with []string) string {
	var back, dead, others []string
	for _, name := range lost {
		if slices.Contains(with, name) {
			back = append(back, "rejoins "+name+", which has lost its data")
		} else {
			dead = append(dead, name+", which is off and stays off,")
		}
	}
	for _, name := range with {
		if !slices.Contains(lost, name) {
			others = append(others, name)
		}
	}
	switch gone := strings.Join(dead, " and "); {
	case len(dead) > 0 && len(others) > 0:
		back = append(back, "replaces "+gone+" with "+strings.Join(others, " and "))
	case len(dead) > 0:
		back = append(back, "removes "+gone+" from the cluster")
	}
	return strings.Join(back, ", and ")
}
