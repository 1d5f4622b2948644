package cmd

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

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
	run      runFlags
	confirm  string
	only     bool
	snapshot snapshotFlags
	dead     bool
	options  members.RemoveOptions
}

func newRemove() *cobra.Command {
	var f removeFlags
	c := hostArg(&cobra.Command{
		Use:   "remove INVENTORY HOST...",
		Short: "Remove a master or worker from the cluster",
		Long:  removeHelp + "\n\n" + interruptHelp + "\n\n" + eventHelp,
		Example: `  ha-install remove --plan inventory.yaml cp-4
  ha-install remove inventory.yaml cp-4
  ha-install remove --confirm w-2 --drain-timeout 10m inventory.yaml w-2
  ha-install remove --dead inventory.yaml cp-4 cp-5`,
	}, inventory.RoleControlPlane, inventory.RoleWorker)
	c.Args = func(c *cobra.Command, args []string) error {
		switch {
		case f.dead:
			return usage(cobra.MinimumNArgs(2))(c, args)
		case len(args) > 2:
			return &usageError{Err: errors.New("remove running hosts one at a time; only --dead accepts several hosts")}
		}
		return usage(cobra.ExactArgs(2))(c, args)
	}
	f.run.add(c)
	flags := c.Flags()
	flags.BoolVar(&f.only, "plan", false, "only show the plan; change nothing")
	flags.BoolVar(&f.dead, "dead", false, "the hosts are dead and have no replacement")
	flags.StringVar(&f.confirm, "confirm", "", "confirm with the host's name instead of typing it; separate several with commas")
	c.MarkFlagsMutuallyExclusive("confirm", "plan")
	f.snapshot.add(c)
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
		return &usageError{Err: fmt.Errorf("--drain-timeout %s: want a second or more", f.options.DrainTimeout)}
	}
	cluster, base, err := load(c, args[0])
	if err != nil {
		return err
	}
	if f.options.Backup, err = f.snapshot.options(cluster, base); err != nil {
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
	if f.only {
		return planOnly(c, cluster, base, f.run, plan)
	}
	return verb.carryOut(c, args, cluster, base, func(site *session.Session, plan *session.Plan, run *phase.Runner) error {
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
	verb := hostVerb{run: f.run, names: dead, what: replacing(dead, options.With), confirm: f.confirm,
		none: "nothing is left of " + strings.Join(dead, ", ") + " in the cluster"}
	return verb.ofTheLost(c, args, target, base, options, f.only)
}

// hostVerb is a verb that the operator confirms by typing the names of its hosts.
type hostVerb struct {
	run     runFlags
	names   []string
	what    string // "removes cp-4 from the cluster"
	none    string // the message for a run that changes nothing
	confirm string // the value of --confirm
	plan    func(site *session.Session, tell func(string)) (session.Plan, error)
}

// carryOut calls do once the host names are confirmed. On a terminal it shows the
// plan before the prompt.
func (v hostVerb) carryOut(c *cobra.Command, args []string, cluster *inventory.Cluster, base string, do func(*session.Session, *session.Plan, *phase.Runner) error) error {
	if v.confirm == "" && !onTerminal(c) {
		if err := v.confirmed(c); err != nil {
			return err
		}
	} else if v.confirm != "" && !v.named(v.confirm) {
		return v.wrongName(v.confirm)
	}
	report, err := v.run.begin(c, cluster, v.none)
	if err != nil {
		return err
	}
	site, err := connectToChange(c, cluster, base, args)
	if err != nil {
		return report.refuse(c, err)
	}
	defer site.Close()
	run := &phase.Runner{Events: report.event, Stop: stopIn(c.Context())}
	var agreed *session.Plan
	if v.confirm == "" && onTerminal(c) {
		plan, err := v.agreed(c, site)
		var usage *usageError
		if errors.As(err, &usage) {
			return err
		}
		if err != nil {
			return report.end(c, err, run.Tally)
		}
		agreed = &plan
		report.goAhead()
	}
	return report.end(c, do(site, agreed, run), run.Tally)
}

// agreed shows the plan and, unless it is empty, prompts for the host names.
func (v hostVerb) agreed(c *cobra.Command, site *session.Session) (session.Plan, error) {
	if err := awaitSteps(c, site); err != nil {
		return session.Plan{}, err
	}
	plan, err := v.plan(site, nil)
	if err != nil {
		return plan, err
	}
	shown := io.Writer(c.OutOrStdout())
	if v.run.output == "json" || !isTerminal(shown) {
		shown = c.ErrOrStderr()
	}
	renderPlan(shown, plan, v.run.verbose)
	if plan.NoChanges() {
		return plan, nil
	}
	return plan, v.confirmed(c)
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

// confirmed prompts for the host names.
func (v hostVerb) confirmed(c *cobra.Command) error {
	whose := "host's name"
	if len(v.names) > 1 {
		whose = "hosts' names"
	}
	fmt.Fprintf(c.ErrOrStderr(), "This %s. Type the %s (%s) to continue: ", v.what, whose, v.name())
	typed, err := readName(c, "--confirm "+v.name())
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
		return &usageError{Err: fmt.Errorf("%q are not the names of the hosts, %q; nothing was changed", given, v.name())}
	}
	return &usageError{Err: fmt.Errorf("%q is not the name of the host, %q; nothing was changed", given, v.name())}
}

// hostArg makes c accept an inventory and a host name, and completes the hosts with
// the given roles. A verb that takes several hosts overrides c.Args.
func hostArg(c *cobra.Command, roles ...inventory.Role) *cobra.Command {
	c.Args = usage(cobra.ExactArgs(2))
	c.ValidArgsFunction = func(c *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return []string{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
		}
		if c.Args(c, append(slices.Clone(args), "another")) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return slices.DeleteFunc(hostNames(args[0], roles), func(name string) bool { return slices.Contains(args, name) }), cobra.ShellCompDirectiveNoFileComp
	}
	return c
}

// hostNames lists the hosts with the given roles, for completion; nil if the
// inventory cannot be read.
func hostNames(file string, roles []inventory.Role) []string {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	cluster, _, err := inventory.Parse(file, data)
	if err != nil {
		return nil
	}
	var names []string
	for _, h := range cluster.Spec.Hosts {
		for _, role := range roles {
			if h.Role == role {
				names = append(names, h.Name)
			}
		}
	}
	return names
}
