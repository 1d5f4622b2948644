package verb

import (
	"errors"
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

const removeHelp = `remove removes a running master, worker or balancer from the cluster and wipes it. Keep
the host in the inventory until remove finishes. Then delete it there, or the next
apply joins it again.

remove first checks that the others have quorum without the host, and shows how many
more masters the cluster could lose. If that is none, it refuses without --force. It
always refuses to break quorum. Before removing a master, it saves a verified etcd
snapshot on the masters, which it fetches at the end (see "ha-install backup").

It then drains the node, respecting disruption budgets, and waits until the evicted
workloads are as ready as before. If they cannot run elsewhere, the node takes them
back and stays; see --ignore-workloads. Next, remove takes the host out of the
balancers. It moves API clients and etcd leadership away, and removes the member by
its ID. Only then does it reset the host and delete its Node. A balancer first
hands the VIP to another.

Once the cluster has proved to work without the host, remove deletes the cluster's keys,
credentials, data and logs there. Backups that only this host has move to this machine
first. --keep-secrets skips both.

--dead removes dead masters and workers that have no replacement. Name all of them in
one command. Five masters with two dead cannot lose another; the remaining three can
lose one. As in "ha-install replace", the hosts must stay unreachable from everywhere
for two minutes, and nothing runs on them. Each member is removed by its ID, with the
quorum shown before and after. Their disks keep the cluster's secrets, so erase them.
To remove a dead balancer, delete it from the inventory.

Use "ha-install replace" if you have a replacement host, or if a master is reachable
but has lost its data.

A failure stops the run. Run the same command again to resume.`

// removeFlags are the flags of remove.
type removeFlags struct {
	run      progress.RunFlags
	approve  approval.HostApproval
	snapshot backupcmd.SnapshotFlags
	dead     bool
	options  members.RemoveOptions
}

func newRemove() *cobra.Command {
	var f removeFlags
	c := cli.HostArg(&cobra.Command{
		Use:   "remove INVENTORY HOST...",
		Short: "Remove a master, worker or balancer from the cluster",
		Long:  removeHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install remove --plan inventory.yaml cp-4
  ha-install remove inventory.yaml cp-4
  ha-install remove --confirm w-2 --drain-timeout 10m inventory.yaml w-2
  ha-install remove --dead inventory.yaml cp-4 cp-5`,
	}, inventory.RoleControlPlane, inventory.RoleWorker, inventory.RoleLoadBalancer)
	c.Args = func(c *cobra.Command, args []string) error {
		switch {
		case f.dead:
			return cli.UsageArgs(cobra.MinimumNArgs(2))(c, args)
		case len(args) > 2:
			return &exitcode.UsageError{Err: errors.New("remove running hosts one at a time; only --dead accepts several hosts")}
		}
		return cli.UsageArgs(cobra.ExactArgs(2))(c, args)
	}
	f.run.Add(c)
	flags := c.Flags()
	flags.BoolVar(&f.approve.PlanOnly, "plan", false, "only show the plan; change nothing")
	flags.BoolVar(&f.dead, "dead", false, "the hosts are dead and have no replacement")
	flags.StringVar(&f.approve.Confirm, "confirm", "", "confirm with the host's name instead of typing it; separate several with commas")
	c.MarkFlagsMutuallyExclusive("confirm", "plan")
	f.snapshot.Add(c)
	flags.DurationVar(&f.options.DrainTimeout, "drain-timeout", cordon.DefaultDrainTimeout, "how long to wait for the node to drain")
	flags.BoolVar(&f.options.DeleteUnmanaged, "delete-unmanaged-pods", false, "also delete pods that no controller will recreate")
	flags.BoolVar(&f.options.Force, "force", false, "remove even if the cluster cannot lose another master afterwards")
	addKeepSecrets(c, &f.options.KeepSecrets)
	addWorkloadFlags(c, &f.options.Workloads)
	for _, liveOnly := range []string{"drain-timeout", "workload-timeout", "ignore-workloads", "delete-unmanaged-pods", "force", "keep-secrets"} {
		c.MarkFlagsMutuallyExclusive("dead", liveOnly)
	}
	c.RunE = f.remove
	return c
}

func addKeepSecrets(c *cobra.Command, keep *bool) {
	c.Flags().BoolVar(keep, "keep-secrets", false, "do not delete the cluster's keys, data, backups and logs from a host that leaves")
}

func (f *removeFlags) remove(c *cobra.Command, args []string) error {
	if err := requireSecond("drain-timeout", f.options.DrainTimeout); err != nil {
		return err
	}
	if err := checkWorkloadFlags(f.options.Workloads); err != nil {
		return &exitcode.UsageError{Err: err}
	}
	cluster, base, err := cli.Load(c, args[0])
	if err != nil {
		return err
	}
	if f.options.Backup, err = f.snapshot.Options(cluster, base); err != nil {
		return err
	}
	if f.dead {
		return f.removeDead(c, args, cluster, base)
	}
	if err := members.Removable(cluster, args[1]); err != nil {
		return err
	}
	f.options.Host = args[1]
	f.approve.Hosts, f.approve.What = args[1:], "removes "+args[1]+" from the cluster"
	return f.approve.Run(c, args, approval.Task{
		Workflow: members.Remove(f.options), Cluster: cluster, Base: base, Flags: f.run,
		Unchanged: args[1] + " is not part of the cluster: nothing to remove",
	})
}

// removeDead runs a replacement without new hosts.
func (f *removeFlags) removeDead(c *cobra.Command, args []string, cluster *inventory.Cluster, base string) error {
	dead := args[1:]
	target, options, err := members.RemoveDeadTarget(cluster, dead)
	if err != nil {
		return err
	}
	options.Backup = f.options.Backup
	f.approve.Hosts, f.approve.What = dead, describeReplacement(dead, options.With)
	return f.approve.Run(c, args, approval.Task{
		Workflow: cli.WithLocalProbes(members.Replace(options)), Cluster: target, Base: base, Flags: f.run,
		Unchanged: "nothing is left of " + strings.Join(dead, ", ") + " in the cluster",
	})
}
