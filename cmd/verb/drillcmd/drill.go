// Package drillcmd is the verb drill.
package drillcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/verb/approval"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/cmd/view/tables"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
	"github.com/ha-install/ha-install/templates/timing"
)

const drillHelp = `drill tests failover on your running cluster. It injects one failure at a time,
measures the effect on clients of the endpoint, and repairs it. It continues only
when the cluster is healthy again.

Scenarios, in order:
  apiserver            kill the API server on the etcd leader's host and keep it down
  etcd                 kill the etcd leader and keep it down
  scheduler            the same for the leading scheduler
  controller-manager   the same for the leading controller-manager
  master               turn off the master that leads etcd
  partition            cut the master that leads etcd off from the others
  balancer             turn off the balancer that holds the virtual IP
  worker               turn off a worker, and time a Service, a Deployment and a
                       StatefulSet there; it ends your pods on that worker too, so
                       it runs only if --scenario names it

--zone cuts all hosts of a zone off from the others, workers included, and turns its
balancers off. The scenarios above then run only if --scenario names them. A zone
whose loss would end quorum, or take every balancer, is left out.

drill refuses a scenario unless all voters are healthy and the cluster can lose one.
Each failure is a transient, in-memory systemd unit. It ends with the drill, even
if this program or its machine is killed; also on reboot, and after three minutes
at most. To turn a master off, drill kills its containers and drops its packets.
With the two power hooks, your programs cut and restore real power instead; their
only argument is the host name. If drill is killed in between, the host stays off.

Two clients each write and read a counter at the --rate. One opens a connection
per request; the other keeps one open. At the end, drill reads back all acknowledged
writes, and fails if any is lost. It also sends 10 requests a second to a pod on
another host. Right after the failure it creates a pod and deletes a Deployment's
pod. These pods run the bundle's probe image. All drill objects are in a new namespace
whose name begins with ha-install-drill, and are removed afterwards.

--url also fetches a page of your application five times a second, each time over a
new connection. A request fails with a status of 400 or more, or after 3 s.

The exit code is 14 if a scenario fails.

-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
Duration fields end in "Seconds" and count from the failure unless noted.
  verdict     PASS, FAIL, or LEFT OUT if no scenario could run
  thresholds  the limits that each scenario had to meet
  scenarios   each with verdict, reasons, host and why it was chosen;
              hosts: all that failed, for a zone;
              downSeconds: how long the failure lasted; movedSeconds: the last
              failed request before the repair; recoveredSeconds: from the repair
              until the cluster was healthy; takeovers (what, from, to,
              afterSeconds); clients: requests, failures, gaps, lost writes, and
              a timeline in steps of 0.25 s; workload: requests to a pod, and
              pod start times, with worker (leftServiceSeconds, deploymentSeconds,
              statefulSetSeconds); urls: requests, failed and gapSeconds
  error       why the drill ended early
`

// drillFlags are the flags of drill.
type drillFlags struct {
	rate      int
	output    string
	confirm   string
	scenarios []string
	zones     []string
	report    string // path of the HTML report; "" for none
	off, on   string
	limits    drill.Thresholds
	timeout   time.Duration
	urls      urlFlags
	verbose   bool
	dryRun    bool
	version   string
}

// The range of --rate. Below it, clients would not finish their first writes in time.
const minDrillRate, maxDrillRate = 2, probe.DefaultRate

// New returns the verb. Its report names version as the program's.
func New(version string) *cobra.Command {
	flags := drillFlags{limits: drill.Defaults(), version: version}
	c := cli.InventoryArg(&cobra.Command{
		Use:   "drill INVENTORY",
		Short: "Inject failures into a running cluster and measure what clients see",
		Long:  drillHelp + "\n" + cli.InterruptHelp,
		Example: `  ha-install drill inventory.yaml
  ha-install drill --scenario master,balancer --max-write-gap 3s --confirm prod inventory.yaml
  ha-install drill --scenario master --url https://shop.example.com/health inventory.yaml`,
	})
	flags.add(c)
	c.RunE = flags.run
	return c
}

func (f *drillFlags) add(c *cobra.Command) {
	cli.OutputFlag(c, &f.output, "text", "json")
	flags := c.Flags()
	flags.StringVar(&f.report, "report", "", "write an HTML report with charts to this file, after each scenario")
	flags.StringVar(&f.confirm, "confirm", "", "confirm with the cluster's name instead of typing it")
	flags.StringSliceVar(&f.scenarios, "scenario", nil, "run only these scenarios: "+strings.Join(drill.Choices(), ", "))
	_ = c.RegisterFlagCompletionFunc("scenario", cobra.FixedCompletions(drill.Choices(), cobra.ShellCompDirectiveNoFileComp)) // cannot fail: the flag exists
	cli.ZoneFlag(c, &f.zones, "cut off these zones, one at a time")
	flags.StringVar(&f.off, "power-off-hook", "", "program that powers off the host named in its argument")
	flags.StringVar(&f.on, "power-on-hook", "", "program that powers the host on and exits when it boots")
	flags.IntVar(&f.rate, "rate", probe.DefaultRate, fmt.Sprintf("each client's writes a second, and as many reads: %d to %d", minDrillRate, maxDrillRate))
	seconds := func(into *units.Seconds, name, usage string) {
		flags.DurationVar((*time.Duration)(into), name, into.Duration(), usage)
	}
	seconds(&f.limits.WriteGap, "max-write-gap", "the longest time without an acknowledged write")
	seconds(&f.limits.Takeover, "max-takeover", "the longest time until a new leader takes over")
	seconds(&f.limits.Pod, "max-pod", "the longest time until a new or replacement pod runs")
	seconds(&f.limits.Recovery, "max-recovery", "the longest time from the repair until the cluster is healthy")
	flags.IntVar(&f.limits.FailedWrites, "max-failed-writes", f.limits.FailedWrites, "the most failed writes per client; -1 for no limit")
	flags.DurationVar(&f.timeout, "timeout", timing.StatusBudget, "time for each check of the cluster's health, as in status; raise it for busy hosts")
	f.urls.add(c)
	cli.DryRunFlag(c, &f.dryRun)
	flags.BoolVarP(&f.verbose, "verbose", "v", false, "show more detail")
	flags.Bool("debug", false, "log every remote command to standard error, with duration and byte counts but no data")
}

func (f *drillFlags) run(c *cobra.Command, args []string) error {
	if c.Flags().Changed("scenario") && len(f.scenarios) == 0 { // an empty shell variable must not select all
		return &exitcode.UsageError{Err: fmt.Errorf("%s: --scenario is empty; choose from %s", c.CommandPath(), strings.Join(drill.Choices(), ", "))}
	}
	for i, name := range f.scenarios {
		f.scenarios[i] = strings.ToLower(strings.TrimSpace(name))
	}
	scenarios, err := drill.Select(f.scenarios)
	if err != nil {
		return &exitcode.UsageError{Err: err}
	}
	if f.rate < minDrillRate || f.rate > maxDrillRate {
		return &exitcode.UsageError{Err: fmt.Errorf("--rate is %d; choose %d to %d writes a second", f.rate, minDrillRate, maxDrillRate)}
	}
	if f.timeout < time.Second {
		return &exitcode.UsageError{Err: fmt.Errorf("--timeout %s: want a second or more", f.timeout)}
	}
	options := drill.Options{Scenarios: scenarios, Thresholds: f.limits, Rate: f.rate}
	options.Measured = func(soFar drill.Report) { _ = f.save(soFar) } // the last save reports a failure
	if err := cmp.Or(f.urls.into(&options), f.hooksInto(&options)); err != nil {
		return &exitcode.UsageError{Err: err}
	}
	if err := cli.Writable(f.report); err != nil {
		return &exitcode.UsageError{Err: fmt.Errorf("--report: %w; nothing was changed", err)}
	}
	cluster, base, err := cli.Load(c, args[0])
	if err != nil {
		return err
	}
	if options.Scenarios, err = f.withZones(c, cluster, scenarios); err != nil {
		return err
	}
	if f.dryRun {
		shown := progress.RunFlags{Output: f.output, Verbose: f.verbose}
		return approval.Task{Workflow: drill.Preview(options), Cluster: cluster, Base: base, Flags: shown}.ShowPlan(c)
	}
	if err := cli.ConfirmName(c, cluster.Metadata.Name, f.confirm, "injects failures into the running cluster, one at a time"); err != nil {
		return err
	}
	report, err := f.runScenarios(c, cluster, base, args, options)
	if len(report.Scenarios) > 0 || err == nil {
		if shown := errors.Join(tables.ShowDrill(c.OutOrStdout(), report, f.output), f.save(report)); shown != nil {
			return errors.Join(err, shown)
		}
	}
	if err == nil && report.Verdict == drill.Fail {
		return &exitcode.ReportedError{Err: exitcode.ErrDrill}
	}
	return err
}

// hooksInto gives the options the operator's power controls.
func (f *drillFlags) hooksInto(o *drill.Options) (err error) {
	if (f.off == "") != (f.on == "") {
		return errors.New("--power-off-hook and --power-on-hook must be used together")
	}
	if f.off == "" {
		return nil
	}
	if o.PowerOff, err = cli.Hook(f.off); err == nil {
		o.PowerOn, err = cli.Hook(f.on)
	}
	return err
}

// withZones returns the scenarios to run, with those of --zone last.
func (f *drillFlags) withZones(c *cobra.Command, cluster *inventory.Cluster, scenarios []drill.Scenario) ([]drill.Scenario, error) {
	if !c.Flags().Changed("zone") {
		return scenarios, nil
	}
	if len(f.scenarios) == 0 {
		scenarios = nil
	}
	known := cluster.ZoneNames()
	if len(f.zones) == 0 { // an empty shell variable
		f.zones = []string{""}
	}
	for _, zone := range slices.Compact(slices.Sorted(slices.Values(f.zones))) {
		if !slices.Contains(known, zone) {
			return nil, &exitcode.UsageError{Err: fmt.Errorf("--zone: the inventory has no zone %q; it has %s", zone, cmp.Or(strings.Join(known, ", "), "none"))}
		}
		scenarios = append(scenarios, drill.Zone(zone))
	}
	return scenarios, nil
}

// runScenarios runs the drill. With JSON the progress goes to standard error.
func (f *drillFlags) runScenarios(c *cobra.Command, cluster *inventory.Cluster, base string, args []string, o drill.Options) (drill.Report, error) {
	out := c.OutOrStdout()
	if f.output == "json" {
		out = c.ErrOrStderr()
	}
	s, err := cli.ConnectToChange(c, cluster, base, args)
	if err != nil {
		return drill.Report{}, err
	}
	defer s.Close()
	s.Operator = cli.LocalDialer(c.Context())
	if c.Flags().Changed("timeout") {
		s.SetStatusBudget(f.timeout)
	}
	return drill.Run(c.Context(), s, o, &phase.Runner{Events: progress.PlainEvents(out, f.verbose), Stop: cli.StopSignal(c.Context())})
}

func (f *drillFlags) save(r drill.Report) error {
	if f.report == "" {
		return nil
	}
	var page bytes.Buffer
	err := tables.DrillPage(&page, r, f.version)
	if err == nil {
		err = cli.WriteReport(f.report, page.Bytes())
	}
	if err != nil {
		return fmt.Errorf("the drill ended, but --report was not written: %w", err)
	}
	return nil
}
