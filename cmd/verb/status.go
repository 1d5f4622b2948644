package verb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/view/metrics"
	"github.com/ha-install/ha-install/cmd/view/tables"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

const statusLong = `status queries every host over SSH, so it works without an API server, a balancer
or the pod network. It usually answers within five seconds, even with dead hosts.
It allows more time for a slow login, a slow link, or more than 20 hosts. If it finds
no fault but late answers, it asks once more and waits longer. --timeout sets the total
time instead. The exit code is the verdict. A check that could not be made is a problem.

The problems begin with their likely cause and the command that fixes it. To find
the cause, status reads the logs of the components that are down.

--watch repeats the check over open connections, reconnects to hosts that return,
and reports changes. The exit code is the last verdict. On a terminal the output
refreshes in place. In a pipe each round is a block, or a line with -o json.

On a terminal, status fits one screen: the verdict, the first cause with its command,
and the warnings, the most harmful first. -o wide adds the symptoms and every table,
and so does the text in a pipe.

-o prometheus prints gauges for the textfile collector of Prometheus' node exporter.

` + statusHelp

func newStatus() *cobra.Command {
	var output string
	var watch bool
	var interval, timeout time.Duration
	c := cli.InventoryArg(&cobra.Command{
		Use:   "status INVENTORY",
		Short: "Show cluster health: quorum, control plane, balancers, certificates",
		Long:  statusLong,
	})
	cli.OutputFlag(c, &output, "text", "json", "prometheus", "wide")
	c.Flags().BoolVarP(&watch, "watch", "w", false, "repeat until interrupted")
	c.Flags().DurationVar(&interval, "interval", 2*time.Second, "with --watch: time from the end of a round to the next")
	c.Flags().DurationVar(&timeout, "timeout", timing.StatusBudget, "total time to wait for hosts; by default it grows beyond 20 hosts, and with a slow link")
	c.RunE = func(c *cobra.Command, args []string) error {
		if timeout < time.Second {
			return &exitcode.UsageError{Err: fmt.Errorf("--timeout %s: want a second or more", timeout)}
		}
		if interval <= 0 {
			return &exitcode.UsageError{Err: fmt.Errorf("--interval %s: want more than 0", interval)}
		}
		if !watch && c.Flags().Changed("interval") {
			return &exitcode.UsageError{Err: errors.New("--interval requires --watch")}
		}
		if watch && output == "prometheus" {
			return &exitcode.UsageError{Err: errors.New("-o prometheus prints one round; run it from a timer, without --watch")}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		if !c.Flags().Changed("timeout") {
			timeout = 0
		}
		s := session.ConnectWithin(c.Context(), cluster, base, cli.Dial(c.Context()), timeout)
		s.Operator = cli.LocalDialer(c.Context())
		defer s.Close()
		view := tables.NewStatusView(c.OutOrStdout(), output == "json", watch)
		if output == "wide" {
			view.Widen()
		}
		if watch {
			return watchStatus(c.Context(), s, view, args[0], interval)
		}
		st := withLocalFacts(collectOnce(c, s, timeout), s, args[0])
		if output == "prometheus" {
			err = metrics.Write(c.OutOrStdout(), st)
		} else {
			err = view.Show(st)
		}
		return cmp.Or(err, exitcode.StatusError(st.State))
	}
	return c
}

// collectOnce gives busy hosts a second round, unless the user has set a timeout.
func collectOnce(c *cobra.Command, s *session.Session, timeout time.Duration) status.Status {
	if timeout > 0 {
		return status.Collect(c.Context(), s)
	}
	return status.CollectPatiently(c.Context(), s, func(limit time.Duration) {
		_, _ = fmt.Fprintf(c.ErrOrStderr(), "some checks got no answer in time; asking again, for up to %s\n", limit.Round(time.Second))
	})
}

// withLocalFacts adds what only this machine knows: its backups, its kubeconfig, and the inventory's path.
func withLocalFacts(st status.Status, s *session.Session, inventory string) status.Status {
	st = warnWithoutBackup(st, s.Cluster, s.BaseDir)
	return warnOfExpiringLogins(st, s.Cluster).WithInventory(inventory)
}

// watchStatus shows the status repeatedly until ctx ends, and returns the last
// verdict as an error. It redials disconnected hosts in the background.
func watchStatus(ctx context.Context, s *session.Session, view *tables.StatusView, inventory string, interval time.Duration) error {
	last := quorum.Unknown
	for {
		st := withLocalFacts(status.Collect(ctx, s), s, inventory)
		if ctx.Err() != nil { // discard the interrupted round
			return exitcode.StatusError(last)
		}
		if err := view.Show(st); err != nil {
			return err
		}
		last = st.State
		if timing.Sleep(ctx, interval) != nil {
			return exitcode.StatusError(last)
		}
		s.Redial(ctx)
	}
}

// statusHelp is the contract of -o json.
const statusHelp = `-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
Durations are in seconds, and their names end in "Seconds".
  state        the overall verdict; DEGRADED if quorum passes but there are problems
  tookSeconds  includes connecting
  linkRoundTripSeconds
               from this machine to the hosts; only if it is 0.1 or more
  quorum       the etcd verdict: state, reasons, numbers, leader, term, alarms,
               and members, each with the observations behind its state
  operations   whether each member operation is allowed now, why, and the quorum
               numbers after it
  endpoint     which masters answer there, from every master and this machine
  hosts        SSH, components, boot, clock, disks, certificates; "ok" is good;
               a balancer has backend: each API server's state and its duration
  dns          for each node: its DNS pod, the lookup time, and the other nodes
               whose pods it reached
  addons       for each addon of the inventory: its objects, a chart's release
               with its revision and status, and trouble unless it is healthy
  scheduledBackups  the interval, masters with a timer, the newest backup and its age
  unfinished   operations that were interrupted, or wait for their second command:
               kind, text, and the next command
  superseded   only if another inventory was applied after this one: at, by, command,
               and the differences
  unapplied    only if the cluster lacks the inventory's version or settings: a
               sentence that ends with the command
  causes       what explains the problems, the likeliest first: kind, host,
               component, text, lastWords, command, runOn (the host for the
               command), fixes (false if the command only shows more), note
  problems     one sentence per problem; warnings: what needs attention
  thresholds   those that were crossed, with value and limits
  changes      since the previous round, with --watch`
