package verb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/verb/backupcmd"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
)

const upgradeHelp = `upgrade moves a running cluster to the inventory's version (spec.kubernetes.version),
or to --to. Without a bundle it downloads that release. It upgrades one master at a time,
and then the workers. Changed settings come along, as they do with "ha-install apply".

If the version is several minors ahead, the masters pass the newest patch of each minor in
turn, or the releases or bundles of --via. Workers wait for the last minor, unless they
would fall more than three minors behind. All software is downloaded first.

Before any change, upgrade checks that:

  - the version step is supported and all masters are healthy
  - every node is ready, unless --leave-out names it
  - the new version supports the kubelets that this run does not upgrade
  - no webhook or quota would reject an eviction, or a pod that replaces another
  - no client uses an API that the new version removes
  - kubeadm-config matches the inventory

It then stages the new binaries and images on every host, and saves a verified etcd
snapshot on the masters, which it fetches at the end (see "ha-install backup"). Each
master keeps a copy of its /etc/kubernetes.

Each master leaves the balancers, and its clients and etcd leadership move to the
others. All its components are then upgraded together. The next master starts once
this one passes the quorum, version and health checks and is back in the balancers.
The etcd leader goes last. A minor upgrade drains each node first; like any drain,
that deletes data in emptyDir volumes. A drain waits for disruption budgets. The next
node waits until the evicted workloads are as ready as before.

--reversible upgrades only the API servers, controller managers and schedulers, and has
them emulate the old minor version. Continue with "upgrade finalize" or "upgrade back".

A failure stops the run before the next host. Run the same command again to resume.`

const finalizeHelp = `finalize completes an upgrade that began with --reversible: it ends the emulation, and
upgrades etcd, the kubelets and everything else as "ha-install upgrade" does. Once it
has touched a master, there is no way back.`

const backHelp = `back takes the masters from "upgrade --reversible" to the old release, one at a time.
Objects written in between stay. It also works if the first master did not come up.

The inventory, or --to and --bundle, must name the old release.`

// upgradeFlags are the flags of upgrade.
type upgradeFlags struct {
	task          approval.TaskFlags
	to, bundle    string
	reversible    bool
	acceptOutage  bool
	before, after string // hook programs
	snapshot      backupcmd.SnapshotFlags
	options       upgrade.Options
}

func newUpgrade() *cobra.Command {
	var flags upgradeFlags
	c := cli.InventoryArg(&cobra.Command{
		Use:   "upgrade INVENTORY",
		Short: "Upgrade a running cluster, one master at a time",
		Long:  upgradeHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install upgrade --plan inventory.yaml
  ha-install upgrade inventory.yaml
  ha-install upgrade --to 1.38 inventory.yaml
  ha-install upgrade --to v1.38.0 --bundle v1.38.0.tar --via v1.37.4.tar inventory.yaml
  ha-install upgrade --group canary inventory.yaml
  ha-install upgrade --reversible --to 1.38 inventory.yaml
  ha-install upgrade --to v1.38.0 --bundle ha-install-bundle-v1.38.0-amd64.tar inventory.yaml`,
	})
	flags.add(c)
	c.Flags().BoolVar(&flags.reversible, "reversible", false, "emulate the old minor version, until upgrade finalize or upgrade back")
	c.Flags().StringArrayVar(&flags.options.Via, "via", nil, "the release, or with bundles the bundle, for a minor on the way to the target; may be repeated")
	_ = c.MarkFlagFilename("via", "tar") // cannot fail: the flag exists
	c.RunE = flags.upgrade
	c.AddCommand(
		newUpgradeStep(upgrade.Finalize, "Complete a reversible upgrade", finalizeHelp, "  ha-install upgrade finalize --to v1.38.0 inventory.yaml"),
		newUpgradeStep(upgrade.Back, "Take a reversible upgrade back", backHelp, "  ha-install upgrade back inventory.yaml"),
	)
	return c
}

func newUpgradeStep(step upgrade.Step, short, help, example string) *cobra.Command {
	flags := upgradeFlags{options: upgrade.Options{Step: step, DrainTimeout: cordon.DefaultDrainTimeout, WorkersAtOnce: 1}}
	flags.options.Workloads.Timeout = cordon.DefaultWorkloadTimeout
	c := cli.InventoryArg(&cobra.Command{
		Use: string(step) + " INVENTORY", Short: short, RunE: flags.upgrade,
		Long:    help + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: example,
	})
	flags.add(c)
	return c
}

func (f *upgradeFlags) add(c *cobra.Command) {
	f.task.Add(c)
	flags := c.Flags()
	flags.StringVar(&f.to, "to", "", "the target version, instead of the inventory's: v1.38.0; without a bundle also 1.38 or stable")
	flags.StringVar(&f.bundle, "bundle", "", "the bundle of that version, instead of the inventory's")
	_ = c.MarkFlagFilename("bundle", "tar") // cannot fail: the flag exists
	flags.StringVar(&f.before, "before-host", "", "program to run with each host's name before the host is upgraded")
	flags.StringVar(&f.after, "after-host", "", "program to run with each host's name once the host is back in service")
	addOutageFlag(c, &f.acceptOutage)
	addLeaveOutFlag(c, &f.options.Without)
	if f.options.Step == upgrade.Back { // it drains nothing, and must work without a backup
		return
	}
	f.snapshot.Add(c)
	flags.DurationVar(&f.options.DrainTimeout, "drain-timeout", cordon.DefaultDrainTimeout, "how long to wait for each node to drain")
	flags.BoolVar(&f.options.DeleteUnmanaged, "delete-unmanaged-pods", false, "also delete pods that no controller will recreate")
	addWorkloadFlags(c, &f.options.Workloads)
	flags.BoolVar(&f.options.AcceptConfig, "accept-config", false, "let the inventory overwrite edits on the masters, and in the ConfigMaps kubeadm-config, kubelet-config and kube-proxy")
	flags.BoolVar(&f.options.AcceptRemoved, "accept-removed-apis", false, "upgrade even if clients use APIs that the new version removes")
	cli.GroupFlag(c, &f.options.Group, "after the masters, upgrade only the workers of this group of the inventory, and stop")
	flags.IntVar(&f.options.WorkersAtOnce, "workers-at-once", 1, "how many workers are upgraded at a time")
}

func (f *upgradeFlags) workflow() session.Workflow {
	w := upgrade.Workflow(f.options)
	if f.acceptOutage {
		w.Outage = &session.Outage{} // every upgrade begins with a backup
	}
	return w
}

func (f *upgradeFlags) upgrade(c *cobra.Command, args []string) error {
	if err := cmp.Or(f.check(), checkWorkloadFlags(f.options.Workloads)); err != nil {
		return &exitcode.UsageError{Err: err}
	}
	cluster, base, err := cli.LoadWithOverride(c, args[0], func(s *session.Session) error { return f.target(c.Context(), s) })
	if err != nil {
		return err
	}
	if f.options.Without, err = workersToLeaveOut(cluster, f.options.Without); err != nil {
		return err
	}
	if f.options.Via, err = checkVia(cluster, f.options.Via); err != nil {
		return &exitcode.UsageError{Err: fmt.Errorf("--via: %w", err)}
	}
	if c.Flags().Changed("group") {
		if err := checkGroup(cluster, f.options.Group); err != nil {
			return err
		}
	}
	if f.options.Step != upgrade.Back {
		if f.options.Backup, err = f.snapshot.Options(cluster, base); err != nil {
			return err
		}
	}
	version := cluster.Spec.Kubernetes.Version
	unchanged := map[upgrade.Step]string{
		upgrade.Reversible: "nothing to upgrade: the masters run " + version,
		upgrade.Back:       "nothing to take back: the masters run " + version,
	}
	if len(f.options.Without) > 0 {
		unchanged[upgrade.Whole] = "nothing to upgrade, apart from " + strings.Join(f.options.Without, ", ")
		unchanged[upgrade.Finalize] = unchanged[upgrade.Whole]
	}
	if f.options.Group != "" {
		unchanged[upgrade.Whole] = "nothing to upgrade on the masters and in the group " + f.options.Group
		unchanged[upgrade.Finalize] = unchanged[upgrade.Whole]
	}
	err = f.task.Run(c, args, approval.Task{
		Workflow: f.workflow(), Cluster: cluster, Base: base,
		Unchanged: cmp.Or(unchanged[f.options.Step], "nothing to upgrade: everything runs "+version),
	})
	if err == nil && !f.task.PlanOnly() && f.task.Output == "text" {
		fmt.Fprint(c.OutOrStdout(), f.advice(cluster, args[0]))
	}
	return err
}

// checkGroup rejects a --group without nodes. A script whose variable is empty must not upgrade all workers.
func checkGroup(cluster *inventory.Cluster, group string) error {
	if group != "" && slices.ContainsFunc(cluster.Nodes(), func(h inventory.Host) bool { return h.Group == group }) {
		return nil
	}
	return &exitcode.UsageError{Err: fmt.Errorf("--group: the inventory has no node in a group %q; its groups: %s",
		group, cmp.Or(strings.Join(cluster.GroupNames(), ", "), "it has none"))}
}

// checkVia makes the files of --via absolute, and rejects what cannot be on the way.
func checkVia(cluster *inventory.Cluster, given []string) (via []string, err error) {
	for _, name := range given {
		if cluster.Spec.Software.Source == inventory.SourceBundle {
			if name, err = filepath.Abs(name); err != nil {
				return nil, err
			}
		}
		via = append(via, name)
	}
	return via, upgrade.CheckVia(cluster, via)
}

// advice says what is left for the operator to do.
func (f *upgradeFlags) advice(cluster *inventory.Cluster, file string) string {
	version := cluster.Spec.Kubernetes.Version
	switch {
	case f.reversible:
		return fmt.Sprintf("\nthe masters run %s and emulate the old minor; other verbs need the old version in %s\n"+
			"  to go on, with the new version:   ha-install upgrade finalize %s\n"+
			"  to go back, with the old version: ha-install upgrade back %s\n", version, file, cli.Path(file), cli.Path(file))
	case f.to == "":
		return ""
	case cluster.Spec.Software.Source == inventory.SourceBundle:
		version += " (and spec.software.bundle)"
	}
	if f.options.Step == upgrade.Back {
		return fmt.Sprintf("\nset spec.kubernetes.version: %s in %s\n", version, file)
	}
	return fmt.Sprintf("\nset spec.kubernetes.version: %s in %s: it still has the old version\n", version, file)
}

// check validates the flags and resolves the hooks.
func (f *upgradeFlags) check() (err error) {
	if f.reversible && len(f.options.Via) > 0 {
		return errors.New("--via: a reversible upgrade goes only to the next minor")
	}
	if f.reversible {
		f.options.Step = upgrade.Reversible
	}
	if f.to != "" {
		choice, err := upstream.ParseChoice(f.to)
		if err != nil {
			return fmt.Errorf("--to: %w", err)
		}
		f.to = string(choice)
	}
	if f.options.DrainTimeout < time.Second {
		return fmt.Errorf("--drain-timeout %s: want a second or more", f.options.DrainTimeout)
	}
	if f.options.WorkersAtOnce < 1 {
		return fmt.Errorf("--workers-at-once %d: want one or more", f.options.WorkersAtOnce)
	}
	if f.before != "" {
		if f.options.Before, err = cli.Hook(f.before); err != nil {
			return fmt.Errorf("--before-host: %w", err)
		}
	}
	if f.after != "" {
		if f.options.After, err = cli.Hook(f.after); err != nil {
			return fmt.Errorf("--after-host: %w", err)
		}
	}
	return nil
}

// target overrides the inventory with --to and --bundle.
func (f *upgradeFlags) target(ctx context.Context, s *session.Session) (err error) {
	spec := &s.Cluster.Spec
	if f.bundle != "" {
		if spec.Software.Source == inventory.SourceUpstream {
			spec.Software = inventory.Software{Source: inventory.SourceBundle}
		}
		if spec.Software.Bundle, err = filepath.Abs(f.bundle); err != nil {
			return err
		}
	}
	if f.to != "" {
		spec.Kubernetes.Version, err = resolveTarget(ctx, s, upstream.Choice(f.to))
	}
	return err
}

func resolveTarget(ctx context.Context, s *session.Session, c upstream.Choice) (string, error) {
	if c.Exact() {
		return string(c), nil
	}
	if source := s.Cluster.Spec.Software.Source; source != inventory.SourceUpstream {
		return "", &exitcode.UsageError{Err: fmt.Errorf("--to: %q is not the version of a release, like v1.38.0, which software source %s needs", c, source)}
	}
	fetcher, err := inputs.Upstream(s)
	if err != nil {
		return "", err
	}
	return fetcher.Resolve(ctx, c)
}
