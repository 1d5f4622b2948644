package cmd

import (
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision"
	"github.com/ha-install/ha-install/provision/phase"
)

const replaceHelp = `replace puts a host in the place of a master that is lost for good, be it the
first one, the one that held the virtual IP or the one that led etcd.

With --with NEWHOST it is another host, which is in the inventory as one more
master beside the lost one. The lost one has to be dead, and is never asked
anything: for two minutes its ports are tried from this machine and from every
host of the cluster, and etcd and its Node's lease are watched. Who is seen by
anybody, slow or hanging as it may be, is not dead, and nothing is changed; a
port that refuses is an answer too. Typing the host's name says that it stays
off. Afterwards delete its lines from the inventory.

Without --with it is a host under the same name and addresses: installed anew, or
one whose etcd data are gone. What is left of the cluster on it is moved aside,
never deleted, before its member is removed. A host that was installed anew shows
another SSH host key, which has to be put into the inventory first.

Several masters that are lost at the same time are named together, as the others
of them would be missed: --with names all that come, new hosts as well as lost
ones that come back under their own names. All members that are lost are removed,
one at a time, before the first host joins, for etcd adds none while a voter is
away. Where fewer hosts come than were lost, or none, the cluster gets smaller;
with none it is "ha-install remove --dead".

In every case quorum of the others is proven, a verified snapshot of etcd is taken
to this machine (see "ha-install backup"), the lost member is removed by its ID,
its Node is deleted, and then the host joins by all phases of apply: the balancers
learn of it and forget the lost one, a learner is added, and promoted when it has
caught up. Without quorum nothing is changed: that is a recovery.

Any failure stops where it is met. The same command goes on from there.`

// replaceFlags are the replacement's own.
type replaceFlags struct {
	run      runFlags
	confirm  string
	with     []string
	only     bool
	snapshot snapshotFlags
}

func newReplace() *cobra.Command {
	var f replaceFlags
	c := hostArg(&cobra.Command{
		Use:   "replace INVENTORY HOST...",
		Short: "Put a host in the place of a master that is lost, after its name is typed",
		Long:  replaceHelp + "\n\n" + interruptHelp + "\n\n" + eventHelp,
		Example: `  ha-install replace --plan --with cp-4 inventory.yaml cp-2
  ha-install replace --with cp-4 inventory.yaml cp-2
  ha-install replace --confirm cp-2 inventory.yaml cp-2
  ha-install replace --with cp-6,cp-7 inventory.yaml cp-4 cp-5`,
	}, inventory.RoleControlPlane)
	c.Args = usage(cobra.MinimumNArgs(2))
	f.run.add(c)
	flags := c.Flags()
	flags.StringSliceVar(&f.with, "with", nil, "the `HOST` that comes in its place, or several with commas between; without it the same one, installed anew or without its data")
	_ = c.RegisterFlagCompletionFunc("with", func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) == 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return hostNames(args[0], []inventory.Role{inventory.RoleControlPlane}), cobra.ShellCompDirectiveNoFileComp
	}) // the flag was just made
	flags.BoolVar(&f.only, "plan", false, "only say what would be done; nothing is changed")
	flags.StringVar(&f.confirm, "confirm", "", "the lost host's name, instead of typing it; several with commas between")
	c.MarkFlagsMutuallyExclusive("confirm", "plan")
	f.snapshot.add(c)
	c.RunE = func(c *cobra.Command, args []string) error { return f.replace(c, args) }
	return c
}

func (f *replaceFlags) replace(c *cobra.Command, args []string) error {
	lost := args[1:]
	if sameNames(f.with, lost) {
		return &usageError{errors.New("--with names the lost host itself; leave it out where that one comes back under its name")}
	}
	cluster, base, err := loadToApply(c, args[0])
	if err != nil {
		return err
	}
	target, options, err := provision.ReplaceTarget(cluster, lost, f.with)
	if err != nil {
		return err
	}
	if options.Backup, err = f.snapshot.options(cluster, base); err != nil {
		return err
	}
	verb := hostVerb{run: f.run, names: lost, what: replacing(lost, options.With), confirm: f.confirm,
		none: "nothing to replace: " + strings.Join(options.With, ", ") + " is in the place of " + strings.Join(lost, ", ")}
	return verb.ofTheLost(c, args, target, base, options, f.only)
}

// replacing says what is confirmed: who is lost, how, and who comes.
func replacing(lost, with []string) string {
	var back, dead, others []string
	for _, name := range lost {
		if slices.Contains(with, name) {
			back = append(back, "replaces "+name+" by itself, which has lost its data")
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
		back = append(back, "replaces "+gone+" by "+strings.Join(others, " and "))
	case len(dead) > 0:
		back = append(back, "takes "+gone+" out of the cluster")
	}
	return strings.Join(back, ", and ")
}

// ofTheLost carries out what is done about hosts that are lost.
func (v hostVerb) ofTheLost(c *cobra.Command, args []string, target *inventory.Cluster, base string, options provision.ReplaceOptions, only bool) error {
	v.plan = func(site *provision.Site, tell func(string)) (provision.Plan, error) {
		site.Operator = &net.Dialer{}
		return provision.ReplaceWorkflow(options).Plan(c.Context(), site, tell)
	}
	if only {
		return planOnly(c, target, base, v.run, v.plan)
	}
	return v.carryOut(c, args, target, base, func(site *provision.Site, plan *provision.Plan, run *phase.Runner) error {
		site.Operator = &net.Dialer{}
		return provision.ReplaceWorkflow(options).Run(c.Context(), site, plan, run)
	})
}
