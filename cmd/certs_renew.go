package cmd

import (
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision"
	"github.com/ha-install/ha-install/provision/phase"
)

const renewHelp = `renew makes the certificates anew that expire within the time of --within (with
--all every one), with the CA set that every master holds: those that kubeadm made
for API servers, etcd, their clients and in kubeconfigs, and the client
certificates of kubelets. Every process that reads one is started anew, and has to
show it, or to have begun after it was written, before the next master has its
turn. A process that has not read what lies in its files is restarted, too, also
where nothing is due. The CA set is not renewed.

Each master leaves as in every planned restart: leadership handed on, no client
sent to it, quorum proven before and after. The old files are kept on each master
in /var/lib/ha-install/before.

It works without the API and without quorum: where certificates have expired, all
masters get their files first, which restarts nothing, and which is all that etcd's
members need to find each other again; members that do not are started anew, as
there is no quorum that could be lost. Then the masters are restarted one at a time
under the gate, those first that serve nobody.

It needs every host. What is lost is named with --lost, which is your word that it is
off and stays off; a master or balancer that any host sees on any port is refused. The others
have to hold quorum without it, two of three masters say. Their etcd is not started
anew then, as no vote is to spare; it reads its new files all the same. At the end it
is said what remains to be done about the lost.

Where too few masters are left for a quorum, or a restore is half done, files that have
expired are made anew, and that is all: its error names the command that brings the
cluster back with them. It is the same with one or two masters, where a restart would
be an outage.

Any failure stops before the next master. The same command goes on from there, and
changes nothing when all is done.`

// renewFlags are the renewal's own.
type renewFlags struct {
	run    runFlags
	agreed agreement
	only   bool // the plan
	within days
	all    bool
	lost   []string
}

func newCertsRenew() *cobra.Command {
	flags := renewFlags{within: days(defaultWithin)}
	c := inventoryArg(&cobra.Command{
		Use:   "renew INVENTORY",
		Short: "Renew certificates that expire, or have, one master at a time",
		Long:  renewHelp + "\n\n" + interruptHelp + "\n\n" + eventHelp,
		Example: `  ha-install certs renew --plan inventory.yaml
  ha-install certs renew inventory.yaml
  ha-install certs renew --lost cp-2,w-1 inventory.yaml
  ha-install certs renew --within 90d --yes inventory.yaml`,
	})
	flags.run.add(c)
	c.Flags().Var(&flags.within, "within", "renew what expires within this time: 30d, 12h")
	c.Flags().BoolVar(&flags.all, "all", false, "renew every certificate, whenever it expires")
	c.MarkFlagsMutuallyExclusive("within", "all")
	lostFlag(c, &flags.lost, "hosts that cannot be reached: your word that they are off and stay off", inventory.RoleControlPlane, inventory.RoleWorker, inventory.RoleLoadBalancer)
	c.Flags().BoolVar(&flags.only, "plan", false, "only say what would be done; nothing is changed")
	c.Flags().BoolVar(&flags.agreed.yes, "yes", false, "do not ask on a terminal either")
	c.MarkFlagsMutuallyExclusive("yes", "plan")
	c.RunE = func(c *cobra.Command, args []string) error { return flags.renew(c, args) }
	return c
}

func (f *renewFlags) renew(c *cobra.Command, args []string) error {
	cluster, base, err := load(c, args[0])
	if err != nil {
		return err
	}
	o := provision.RenewOptions{Within: time.Duration(f.within), All: f.all}
	if cluster, o.Lost, err = provision.RenewTarget(cluster, f.lost); err != nil {
		return err
	}
	if f.only {
		return planOnly(c, cluster, base, f.run, func(site *provision.Site, tell func(string)) (provision.Plan, error) {
			site.Operator = &net.Dialer{}
			return provision.RenewWorkflow(o).Plan(c.Context(), site, tell)
		})
	}
	report, err := f.run.begin(c, cluster, "nothing to renew: no certificate expires within "+f.within.String()+", and every process uses what lies in its files")
	if err != nil {
		return err
	}
	site, err := connectToChange(c, cluster, base, args)
	if err != nil {
		return report.refuse(c, err)
	}
	defer site.Close()
	site.Operator = &net.Dialer{}
	f.agreed.make = func(c *cobra.Command, site *provision.Site) (provision.Plan, error) {
		return provision.RenewWorkflow(o).Plan(c.Context(), site, nil)
	}
	return f.agreed.carryOut(c, site, f.run, report, func(plan *provision.Plan, run *phase.Runner) error {
		return provision.RenewWorkflow(o).Run(c.Context(), site, plan, run)
	})
}
