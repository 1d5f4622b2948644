package cmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status"
)

func newStatus() *cobra.Command {
	var output string
	var watch bool
	var interval, timeout time.Duration
	c := inventoryArg(&cobra.Command{
		Use:   "status INVENTORY",
		Short: "Show cluster health: quorum, control plane, balancers, certificates",
		Long: `status queries every host over SSH, so it works without an API server, a balancer
or the pod network. It answers within five seconds, even with dead hosts. Raise
--timeout for slow hosts. The exit code is the verdict.

--watch repeats the check over open connections, reconnects to hosts that return,
and reports changes. The exit code is the last verdict. On a terminal the output
refreshes in place. In a pipe each round is a block, or a line with -o json.

` + statusHelp,
	})
	outputFlag(c, &output, "text", "json")
	c.Flags().BoolVarP(&watch, "watch", "w", false, "repeat until interrupted")
	c.Flags().DurationVar(&interval, "interval", 2*time.Second, "with --watch: time from the end of a round to the next")
	c.Flags().DurationVar(&timeout, "timeout", session.StatusBudget, "total time to wait for hosts; raise it for slow hosts or networks")
	c.RunE = func(c *cobra.Command, args []string) error {
		if timeout < time.Second {
			return &usageError{Err: fmt.Errorf("--timeout %s: want a second or more", timeout)}
		}
		if interval <= 0 {
			return &usageError{Err: fmt.Errorf("--interval %s: want more than 0", interval)}
		}
		if !watch && c.Flags().Changed("interval") {
			return &usageError{Err: errors.New("--interval requires --watch")}
		}
		cluster, base, err := load(c, args[0])
		if err != nil {
			return err
		}
		site := session.ConnectWithin(c.Context(), cluster, base, session.SSH, timeout)
		site.Operator = &net.Dialer{}
		defer site.Close()
		view := newStatusView(c.OutOrStdout(), output == "json", watch)
		if watch {
			return watchStatus(c.Context(), site, view, interval)
		}
		st := status.Collect(c.Context(), site)
		if err := view.show(st); err != nil {
			return err
		}
		return statusError(st.State)
	}
	return c
}

// watchStatus shows the status repeatedly until ctx ends, and returns the last
// verdict as an error. It redials disconnected hosts in the background.
func watchStatus(ctx context.Context, site *session.Session, view *statusView, interval time.Duration) error {
	last := quorum.Unknown
	for {
		st := status.Collect(ctx, site)
		if ctx.Err() != nil { // discard the interrupted round
			return statusError(last)
		}
		if err := view.show(st); err != nil {
			return err
		}
		last = st.State
		pause := time.NewTimer(interval)
		select {
		case <-ctx.Done():
			pause.Stop()
			return statusError(last)
		case <-pause.C:
		}
		site.Redial(ctx)
	}
}

// statusHelp is the contract of -o json.
const statusHelp = `-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
Durations are in seconds, and their names end in "Seconds".
  state        the overall verdict; DEGRADED if quorum passes but there are problems
  tookSeconds  includes connecting
  quorum       the etcd verdict: state, reasons, numbers, leader, term, alarms,
               and members, each with the observations behind its state
  operations   whether each member operation is allowed now, why, and the quorum
               numbers after it
  endpoint     which masters answer there, from every master and this machine
  hosts        SSH, components, boot, clock, disks, certificates; "ok" is good;
               a balancer has backend: each API server's state and its duration
  dns          for each node: its DNS pod, the lookup time, and the other nodes
               whose pods it reached
  scheduledBackups  the interval, masters with a timer, the newest backup and its age
  problems     one sentence per problem; warnings: what needs attention
  thresholds   those that were crossed, with value and limits
  changes      since the previous round, with --watch`

// statusError turns a printed verdict into an error that sets the exit code; nil for PASS.
func statusError(s quorum.State) error {
	if s == quorum.Pass {
		return nil
	}
	return &saidError{Err: &verdictError{state: s}}
}

func writeStatusJSON(out io.Writer, st status.Status, oneLine bool) error {
	enc := json.NewEncoder(out)
	if !oneLine {
		enc.SetIndent("", "  ")
	}
	return enc.Encode(st)
}

func renderStatus(out io.Writer, st status.Status) error {
	if err := quorum.Render(out, st.Quorum, nil); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if err := quorum.RenderProjections(out, st.Operations); err != nil {
		return err
	}
	fmt.Fprintln(out)
	if err := renderHosts(out, st); err != nil {
		return err
	}
	if err := renderDNS(out, st.DNS); err != nil {
		return err
	}
	if err := renderBalancers(out, st); err != nil {
		return err
	}
	if len(st.Endpoint.Backends) > 0 {
		fmt.Fprintf(out, "\nendpoint %s: answered by %s (asked from %s)\n", st.Endpoint.Address, strings.Join(st.Endpoint.Backends, ", "), vantages(st.Endpoint))
	}
	if b := st.Backups; b != nil {
		fmt.Fprintf(out, "\nbackups every %s by %s: %s\n", b.Every.Duration(), strings.Join(b.Masters, ", "), newestBackup(b))
	}
	for _, r := range st.Running {
		fmt.Fprintf(out, "\nrunning for %s: %s, on %s (`history` shows it)\n", r.Age, r.Holder, strings.Join(r.Hosts, ", "))
	}
	renderList(out, "warnings", beyondQuorum(st))
	renderList(out, "problems", st.Problems)
	_, err := fmt.Fprintf(out, "\n%s  (%s)\n", st.State, st.Took)
	return err
}

// newestBackup describes the last recorded scheduled backup.
func newestBackup(b *status.ScheduledBackups) string {
	if b.Newest == nil {
		return "none yet"
	}
	text := fmt.Sprintf("the newest is %s old, %s:%s, revision %d", age(b.Age.Duration()), b.Newest.Host, b.Newest.Path, b.Newest.Revision)
	for _, c := range b.Newest.Copies {
		if c.Err == "" {
			text += "\n  copied to " + c.Place
		} else {
			text += "\n  NOT at " + c.Place
		}
	}
	return text
}

// vantages names the hosts from which the endpoint was reached.
func vantages(e status.Endpoint) string {
	var names []string
	for _, v := range e.From {
		if len(v.Backends) > 0 {
			names = append(names, v.Host)
		}
	}
	if len(names) == 0 {
		return e.Via
	}
	return strings.Join(names, ", ")
}

// beyondQuorum are the warnings that the quorum table does not show itself.
func beyondQuorum(st status.Status) []string {
	shown := map[string]bool{}
	for _, w := range st.Quorum.Warnings {
		shown[w] = true
	}
	var left []string
	for _, w := range st.Warnings {
		if !shown[w] {
			left = append(left, w)
		}
	}
	return left
}

func renderList(out io.Writer, head string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(out, "\n%s:\n", head)
	}
	for _, l := range lines {
		fmt.Fprintf(out, "  %s\n", indent(l))
	}
}

func renderHosts(out io.Writer, st status.Status) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "HOST\tROLE\tSSH\tAPISERVER\tCONTROLLER\tSCHEDULER\tKUBELET\tNODE\tVERSION\tUP\tCLOCK\tDISK\tFIRST EXPIRY")
	for _, h := range st.Hosts {
		if h.Role == inventory.RoleLoadBalancer {
			continue
		}
		fmt.Fprintln(w, strings.Join([]string{h.Name, string(h.Role), mark(h.SSH), mark(h.APIServer),
			leads(st, "kube-controller-manager", h.ControllerManager, h), leads(st, "kube-scheduler", h.Scheduler, h),
			mark(h.Kubelet), firstWords(h.Node), dash(h.Version), uptime(h), clock(h), fullest(h), expiry(st, h)}, "\t"))
	}
	return w.Flush()
}

func renderBalancers(out io.Writer, st status.Status) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	head := "\nBALANCER\tSSH\tHAPROXY\tKEEPALIVED\tVIP\tUP\tCLOCK\tDISK\n"
	for _, h := range st.Hosts {
		if !h.Balances {
			continue
		}
		vip := "-"
		if h.HoldsVIP {
			vip = "holds it"
		}
		fmt.Fprintf(w, "%s%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", head, h.Name, mark(h.SSH), mark(h.Units["haproxy"]), mark(h.Units["keepalived"]), vip, uptime(h), clock(h), fullest(h))
		head = ""
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return renderBackends(out, st)
}

// renderBackends has a row for each API server and a column for each HAProxy.
func renderBackends(out io.Writer, st status.Status) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	head, rows := "\nBACKEND", map[string]string{}
	for _, h := range st.Hosts {
		if h.Backend == nil {
			continue
		}
		head += "\tON " + h.Name
		for _, master := range st.Hosts {
			if master.Role != inventory.RoleControlPlane {
				continue
			}
			cell := "-"
			if s, there := h.Backend.Server(master.Name); there {
				cell = fmt.Sprintf("%s %s", s.State, age(s.For.Duration()))
			}
			rows[master.Name] += "\t" + cell
		}
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(w, head)
	for _, h := range st.Hosts {
		if cells := rows[h.Name]; cells != "" {
			fmt.Fprintln(w, h.Name+cells)
		}
	}
	return w.Flush()
}

// mark shortens a health result to a table cell. The details appear below the table.
func mark(s string) string {
	switch {
	case s == "ok":
		return "ok"
	case s == "":
		return "-"
	case strings.Contains(s, host.TunnelsForbidden):
		return "not asked"
	default:
		return "DOWN"
	}
}

// leads is a component's table cell: its health, or else its pod's state. A star
// marks the leader.
func leads(st status.Status, component, health string, h status.HostStatus) string {
	cell := mark(health)
	if health == "" {
		cell = dash(h.Pods[component])
	}
	for _, l := range st.Leaders {
		if l.Component == component && l.Node == h.Name {
			return cell + "*"
		}
	}
	return cell
}

// dash returns s, or "-" for an empty table cell.
func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

func firstWords(s string) string {
	head, _, _ := strings.Cut(s, ":")
	return dash(head)
}

// uptime formats the time since a host booted.
func uptime(h status.HostStatus) string {
	if h.Uptime == 0 {
		return "-"
	}
	return age(h.Uptime.Duration())
}

// age formats d as "3d4h", "12m" or "40s".
func age(d time.Duration) string {
	switch {
	case d >= 24*time.Hour:
		return fmt.Sprintf("%dd%dh", int(d.Hours())/24, int(d.Hours())%24)
	case d >= time.Hour:
		return fmt.Sprintf("%dh%dm", int(d.Hours()), int(d.Minutes())%60)
	case d >= time.Minute:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	default:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	}
}

// clock is a host's clock offset, or "ok" if that is within the measurement error.
func clock(h status.HostStatus) string {
	switch {
	case h.Clock == nil:
		return "-"
	case max(h.Clock.Offset, -h.Clock.Offset) <= h.Clock.Within:
		return "ok"
	default:
		return h.Clock.String()
	}
}

// fullest formats the usage of the fullest file system that was checked.
func fullest(h status.HostStatus) string {
	cell, most := "-", -1.0
	for _, d := range h.Disks {
		if d.Used > most {
			cell, most = fmt.Sprintf("%.0f%% %s", d.Used*100, d.Path), d.Used
		}
	}
	return cell
}

func expiry(st status.Status, h status.HostStatus) string {
	if h.Expires == nil {
		return "-"
	}
	days := int(h.Expires.NotAfter.Sub(st.At).Hours() / 24)
	return fmt.Sprintf("%s in %d days", baseName(h.Expires.File), days)
}

func baseName(file string) string { return file[strings.LastIndex(file, "/")+1:] }
