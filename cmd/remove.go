package cmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/approval"
	"github.com/ha-install/ha-install/cmd/backupcmd"
	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/exitcode"
	"github.com/ha-install/ha-install/cmd/progress"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/members"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
)

const removeHelp = `remove removes a running master or worker from the cluster and resets the host. Keep
the host in the inventory until remove finishes. Then delete it there, or the next
apply joins it again.

remove first checks that the others have quorum without the host, and shows how many
more masters the cluster could lose. If that is none, it refuses without --force. It
always refuses to break quorum. Before removing a master, it saves a verified etcd
snapshot on this machine (see "ha-install backup").

It then drains the node, respecting disruption budgets, and removes the host from the
balancers. It moves API clients and etcd leadership away, and removes the member by
its ID. Only then does it reset the host and delete its Node. Keys and data are moved
aside, never deleted.

--dead removes dead masters and workers that have no replacement. Name all of them in
one command. Five masters with two dead cannot lose another; the remaining three can
lose one. As in "ha-install replace", the hosts must stay unreachable from everywhere
for two minutes, and nothing runs on them. Each member is removed by its ID, with the
quorum shown before and after. Do not power these hosts on again in their old state.
To remove a dead balancer, delete it from the inventory.

Use "ha-install replace" if you have a replacement host, or if a master is reachable
but has lost its data.

A failure stops the run. Run the same command again to resume.`

// removeFlags are the flags of remove.
type removeFlags struct {
	run      progress.RunFlags
	confirm  string
	planOnly bool
	snapshot backupcmd.SnapshotFlags
	dead     bool
	options  members.RemoveOptions
}

func newRemove() *cobra.Command {
	var f removeFlags
	c := cli.HostArg(&cobra.Command{
		Use:   "remove INVENTORY HOST...",
		Short: "Remove a master or worker from the cluster",
		Long:  removeHelp + "\n\n" + cli.InterruptHelp + "\n\n" + progress.EventHelp,
		Example: `  ha-install remove --plan inventory.yaml cp-4
  ha-install remove inventory.yaml cp-4
  ha-install remove --confirm w-2 --drain-timeout 10m inventory.yaml w-2
  ha-install remove --dead inventory.yaml cp-4 cp-5`,
	}, inventory.RoleControlPlane, inventory.RoleWorker)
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
	flags.BoolVar(&f.planOnly, "plan", false, "only show the plan; change nothing")
	flags.BoolVar(&f.dead, "dead", false, "the hosts are dead and have no replacement")
	flags.StringVar(&f.confirm, "confirm", "", "confirm with the host's name instead of typing it; separate several with commas")
	c.MarkFlagsMutuallyExclusive("confirm", "plan")
	f.snapshot.Add(c)
	flags.DurationVar(&f.options.DrainTimeout, "drain-timeout", node.DefaultDrainTimeout, "how long to wait for the node to drain")
	flags.BoolVar(&f.options.DeleteUnmanaged, "delete-unmanaged-pods", false, "also delete pods that no controller will recreate")
	flags.BoolVar(&f.options.Force, "force", false, "remove even if the cluster cannot lose another master afterwards")
	for _, liveOnly := range []string{"drain-timeout", "delete-unmanaged-pods", "force"} {
		c.MarkFlagsMutuallyExclusive("dead", liveOnly)
	}
	c.RunE = func(c *cobra.Command, args []string) error { return f.remove(c, args) }
	return c
}

func (f *removeFlags) remove(c *cobra.Command, args []string) error {
	if f.options.DrainTimeout < time.Second {
		return &exitcode.UsageError{Err: fmt.Errorf("--drain-timeout %s: want a second or more", f.options.DrainTimeout)}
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
	plan := func(site *session.Session, tell func(string)) (session.Plan, error) {
		return members.Remove(f.options).Plan(c.Context(), site, tell)
	}
	verb := hostVerb{run: f.run, names: args[1:], what: "removes " + args[1] + " from the cluster", confirm: f.confirm, plan: plan,
		none: args[1] + " is not part of the cluster: nothing to remove"}
	if f.planOnly {
		return approval.PlanOnly(c, cluster, base, f.run, plan)
	}
	return verb.confirmAndRun(c, args, cluster, base, func(site *session.Session, plan *session.Plan, run *phase.Runner) error {
		return members.Remove(f.options).Run(c.Context(), site, plan, run)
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
	verb := hostVerb{run: f.run, names: dead, what: describeReplacement(dead, options.With), confirm: f.confirm,
		none: "nothing is left of " + strings.Join(dead, ", ") + " in the cluster"}
	return verb.replaceLost(c, args, target, base, options, f.planOnly)
}

// hostVerb is a verb that the operator confirms by typing the names of its hosts.
type hostVerb struct {
	run     progress.RunFlags
	names   []string
	what    string // "removes cp-4 from the cluster"
	none    string // the message for a run that changes nothing
	confirm string // the value of --confirm
	plan    func(site *session.Session, tell func(string)) (session.Plan, error)
}

// confirmAndRun calls do once the host names are confirmed. On a terminal it shows the
// plan before the prompt.
func (v hostVerb) confirmAndRun(c *cobra.Command, args []string, cluster *inventory.Cluster, base string, do func(*session.Session, *session.Plan, *phase.Runner) error) error {
	if v.confirm == "" && !cli.OnTerminal(c) {
		if err := v.promptForNames(c); err != nil {
			return err
		}
	} else if v.confirm != "" && !v.named(v.confirm) {
		return v.wrongName(v.confirm)
	}
	report, err := v.run.Begin(c, cluster, v.none)
	if err != nil {
		return err
	}
	site, err := cli.ConnectToChange(c, cluster, base, args)
	if err != nil {
		return report.EndEarly(c, err)
	}
	defer site.Close()
	run := &phase.Runner{Events: report.Event, Stop: cli.StopSignal(c.Context())}
	var agreed *session.Plan
	if v.confirm == "" && cli.OnTerminal(c) {
		plan, err := v.approvePlan(c, site)
		var usage *exitcode.UsageError
		if errors.As(err, &usage) {
			return err
		}
		if err != nil {
			return report.End(c, err, run.Tally)
		}
		agreed = &plan
		report.RestartClock()
	}
	return report.End(c, do(site, agreed, run), run.Tally)
}

// approvePlan shows the plan and, unless it is empty, prompts for the host names.
func (v hostVerb) approvePlan(c *cobra.Command, site *session.Session) (session.Plan, error) {
	if err := approval.AwaitSteps(c, site); err != nil {
		return session.Plan{}, err
	}
	plan, err := v.plan(site, nil)
	if err != nil {
		return plan, err
	}
	shown := io.Writer(c.OutOrStdout())
	if v.run.Output == "json" || !cli.IsTerminal(shown) {
		shown = c.ErrOrStderr()
	}
	approval.RenderPlan(shown, plan, v.run.Verbose)
	if plan.NoChanges() {
		return plan, nil
	}
	return plan, v.promptForNames(c)
}

// name is the text that the operator must type.
func (v hostVerb) name() string { return strings.Join(v.names, ",") }

// named reports whether given lists exactly the verb's hosts, in any order.
func (v hostVerb) named(given string) bool {
	return sameNames(strings.FieldsFunc(given, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }), v.names)
}

// sameNames reports whether a and b hold the same names, in any order.
func sameNames(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// promptForNames prompts for the host names.
func (v hostVerb) promptForNames(c *cobra.Command) error {
	whose := "host's name"
	if len(v.names) > 1 {
		whose = "hosts' names"
	}
	fmt.Fprintf(c.ErrOrStderr(), "This %s. Type the %s (%s) to continue: ", v.what, whose, v.name())
	typed, err := cli.ReadName(c, "--confirm "+v.name())
	if err != nil {
		return err
	}
	if !v.named(typed) {
		return v.wrongName(typed)
	}
	return nil
}

func (v hostVerb) wrongName(given string) error {
	if len(v.names) > 1 {
		return &exitcode.UsageError{Err: fmt.Errorf("%q are not the names of the hosts, %q; nothing was changed", given, v.name())}
	}
	return &exitcode.UsageError{Err: fmt.Errorf("%q is not the name of the host, %q; nothing was changed", given, v.name())}
}
