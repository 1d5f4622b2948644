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
	"github.com/ha-install/ha-install/provision"
	"github.com/ha-install/ha-install/provision/phase"
)

const removeHelp = `remove takes a master or worker that is alive out of the cluster and leaves the
host bare. The host is still in the inventory when it begins; when it has ended,
its lines are to be deleted: an apply that still has them joins the host again.

Before anything is changed it is proven that the others hold quorum without the
host, and what the cluster could lose then is shown. A cluster that could lose no
master any more is refused unless --force is given; one that would lose its
quorum always. For a master a verified snapshot of etcd is taken to this machine
(see "ha-install backup").

Then the pods leave the host, as their disruption budgets allow, the balancers
forget it, its API server sends its clients to the others, etcd's leadership is
handed on and its member removed by its ID. Only after that anything on the host
is stopped: it is cleaned as by reset, its keys and data are moved aside and never
deleted, and its Node is deleted.

With --dead it takes out masters and workers that are dead, all that are at once,
where no other host comes in their place tonight: five masters of which two are
dead can lose none, the three that are left can lose one. They are proven dead as
by "ha-install replace", which is for masters that another host comes for, and
never asked anything: nobody may see them for two minutes. Each member is removed
by its ID, with the numbers before and after. They must not be powered on again as
they are. A dead balancer is only taken out of the inventory.

A master that answers, and has lost its data, is a case for "ha-install replace".

Any failure stops where it is met. The same command goes on from there.`

// removeFlags are the removal's own.
type removeFlags struct {
	run      runFlags
	confirm  string
	only     bool
	snapshot snapshotFlags
	dead     bool
	options  provision.RemoveOptions
}

func newRemove() *cobra.Command {
	var f removeFlags
	c := hostArg(&cobra.Command{
		Use:   "remove INVENTORY HOST...",
		Short: "Take a master or worker out of the cluster, after its name is typed",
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
			return &usageError{errors.New("hosts that live are taken out one at a time; those that are dead go together, with --dead")}
		}
		return usage(cobra.ExactArgs(2))(c, args)
	}
	f.run.add(c)
	flags := c.Flags()
	flags.BoolVar(&f.only, "plan", false, "only say what would be done; nothing is changed")
	flags.BoolVar(&f.dead, "dead", false, "the hosts are dead, and nobody comes in their place")
	flags.StringVar(&f.confirm, "confirm", "", "the host's name, instead of typing it; several with commas between")
	c.MarkFlagsMutuallyExclusive("confirm", "plan")
	f.snapshot.add(c)
	flags.DurationVar(&f.options.DrainTimeout, "drain-timeout", provision.DefaultDrainTimeout, "how long the pods of the host may take to leave it")
	flags.BoolVar(&f.options.DeleteUnmanaged, "delete-unmanaged-pods", false, "also let pods go that nobody will bring back elsewhere")
	flags.BoolVar(&f.options.Force, "force", false, "accept a cluster that can lose no master afterwards")
	for _, ofTheLiving := range []string{"drain-timeout", "delete-unmanaged-pods", "force"} {
		c.MarkFlagsMutuallyExclusive("dead", ofTheLiving)
	}
	c.RunE = func(c *cobra.Command, args []string) error { return f.remove(c, args) }
	return c
}

func (f *removeFlags) remove(c *cobra.Command, args []string) error {
	if f.options.DrainTimeout < time.Second {
		return &usageError{fmt.Errorf("--drain-timeout %s: want a second or more", f.options.DrainTimeout)}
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
	if err := provision.Removable(cluster, args[1]); err != nil {
		return err
	}
	f.options.Host = args[1]
	plan := func(site *provision.Site, tell func(string)) (provision.Plan, error) {
		return provision.RemoveWorkflow(f.options).Plan(c.Context(), site, tell)
	}
	verb := hostVerb{run: f.run, names: args[1:], what: "takes " + args[1] + " out of the cluster", confirm: f.confirm, plan: plan,
		none: args[1] + " is no part of the cluster: there is nothing to take out"}
	if f.only {
		return planOnly(c, cluster, base, f.run, plan)
	}
	return verb.carryOut(c, args, cluster, base, func(site *provision.Site, plan *provision.Plan, run *phase.Runner) error {
		return provision.RemoveWorkflow(f.options).Run(c.Context(), site, plan, run)
	})
}

// removeDead is a replacement to which nobody comes.
func (f *removeFlags) removeDead(c *cobra.Command, args []string, cluster *inventory.Cluster, base string) error {
	dead := args[1:]
	target, options, err := provision.RemoveDeadTarget(cluster, dead)
	if err != nil {
		return err
	}
	options.Backup = f.options.Backup
	verb := hostVerb{run: f.run, names: dead, what: replacing(dead, options.With), confirm: f.confirm,
		none: "nothing is left of " + strings.Join(dead, ", ") + " in the cluster"}
	return verb.ofTheLost(c, args, target, base, options, f.only)
}

// hostVerb is a verb that works on a host, or on several, whose names have to be typed.
type hostVerb struct {
	run     runFlags
	names   []string
	what    string // "takes cp-4 out of the cluster"
	none    string // what it means that nothing was changed
	confirm string // the name, where it was given by a flag
	plan    func(site *provision.Site, tell func(string)) (provision.Plan, error)
}

// carryOut does it, after the host's name was typed or given. On a terminal the
// plan is shown before.
func (v hostVerb) carryOut(c *cobra.Command, args []string, cluster *inventory.Cluster, base string, do func(*provision.Site, *provision.Plan, *phase.Runner) error) error {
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
	var agreed *provision.Plan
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

// agreed shows the plan on the terminal and has the name typed, unless there is
// nothing to do.
func (v hostVerb) agreed(c *cobra.Command, site *provision.Site) (provision.Plan, error) {
	if err := awaitSteps(c, site); err != nil {
		return provision.Plan{}, err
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
	if plan.Nothing() {
		return plan, nil
	}
	return plan, v.confirmed(c)
}

// name is what has to be typed.
func (v hostVerb) name() string { return strings.Join(v.names, ",") }

// named says whether the names of all the hosts were given, in whatever order.
func (v hostVerb) named(given string) bool {
	return sameNames(strings.FieldsFunc(given, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }), v.names)
}

// sameNames says whether two lists have the same names in them.
func sameNames(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// confirmed has the hosts' names typed.
func (v hostVerb) confirmed(c *cobra.Command) error {
	whose := "host's name"
	if len(v.names) > 1 {
		whose = "hosts' names"
	}
	fmt.Fprintf(c.ErrOrStderr(), "This %s. Type the %s (%s) to go on: ", v.what, whose, v.name())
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
		return &usageError{fmt.Errorf("%q are not the names of the hosts, %q; nothing was changed", given, v.name())}
	}
	return &usageError{fmt.Errorf("%q is not the name of the host, %q; nothing was changed", given, v.name())}
}

// hostArg is inventoryArg for a verb that takes the name of one of its hosts
// after the inventory; names of the given roles are completed. A verb that takes
// several says so in its Args.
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

// hostNames are the names of an inventory's hosts of the roles, for completion:
// none where it cannot be read.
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
