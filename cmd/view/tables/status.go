package tables

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/templates"
)

func writeStatusJSON(out io.Writer, st status.Status, oneLine bool) error {
	enc := json.NewEncoder(out)
	if !oneLine {
		enc.SetIndent("", "  ")
	}
	return enc.Encode(st)
}

// renderStatus prints everything. If the cluster does not pass, the verdict and the causes come first.
func renderStatus(out io.Writer, st status.Status) error {
	if st.State != quorum.Pass {
		_, _ = fmt.Fprintln(out, headline(st))
		renderProblems(out, st)
		_, _ = fmt.Fprintln(out)
	}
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
	if err := renderAddons(out, st.Addons); err != nil {
		return err
	}
	if err := renderBalancers(out, st); err != nil {
		return err
	}
	if len(st.Endpoint.Backends) > 0 {
		fmt.Fprintf(out, "\nendpoint %s: answered by %s (asked from %s)\n", st.Endpoint.Address, strings.Join(st.Endpoint.Backends, ", "), probeSources(st.Endpoint))
	}
	if len(st.Zones) > 0 {
		_, _ = fmt.Fprintf(out, "\nzones: %s\n", st.Zones.Summary())
	}
	if b := st.Backups; b != nil {
		fmt.Fprintf(out, "\nbackups %s by %s: %s\n", templates.BackupConfig{Every: b.Every.Duration(), Cron: b.Cron}.When(), strings.Join(b.Masters, ", "), newestBackup(b))
	}
	if len(st.ChangeLog) > 0 {
		fmt.Fprintf(out, "newest change in the log: %s\n", safeChanges(st.ChangeLog))
	}
	for _, r := range st.Running {
		fmt.Fprintf(out, "\nrunning for %s: %s, on %s (`history` shows it)\n", r.Age, r.Holder, strings.Join(r.Hosts, ", "))
	}
	renderList(out, "moved aside", movedAsideLines(st.MovedAside))
	renderList(out, "warnings", nonQuorumWarnings(st))
	if len(st.Causes) > 0 {
		renderList(out, "symptoms", st.Problems)
	}
	_, err := fmt.Fprintf(out, "\n%s  (%s)\n", st.State, st.Took)
	return err
}

// newestBackup describes the last recorded scheduled backup.
func newestBackup(b *judge.Backups) string {
	if b.Newest == nil {
		return noBackup(b)
	}
	text := fmt.Sprintf("the newest is %s old, %s:%s, revision %d", format.Age(b.Age.Duration()), b.Newest.Host, b.Newest.Path, b.Newest.Revision)
	for _, c := range b.Newest.Copies {
		if c.Err == "" {
			text += "\n  copied to " + c.Place
		} else {
			text += "\n  NOT at " + c.Place
		}
	}
	return text
}

// noBackup tells the wait for the first backup from a loss.
func noBackup(b *judge.Backups) string {
	if len(b.Places) > 0 && b.Places[0].Fault != "" {
		return "NONE on the masters"
	}
	return "none yet"
}

// probeSources names the hosts from which the endpoint was reached.
func probeSources(e facts.Endpoint) string {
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

// nonQuorumWarnings are the warnings that the quorum table does not show itself.
func nonQuorumWarnings(st status.Status) []string {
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

func renderHosts(out io.Writer, st status.Status) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "HOST\tROLE\tSSH\tAPISERVER\tCONTROLLER\tSCHEDULER\tKUBELET\tNODE\tVERSION\tUP\tCLOCK\tDISK\tFIRST EXPIRY")
	for _, h := range st.Hosts {
		if h.Role == inventory.RoleLoadBalancer {
			continue
		}
		fmt.Fprintln(w, strings.Join([]string{h.Name, string(h.Role), healthCell(h.SSH), healthCell(h.APIServer),
			componentCell(st, "kube-controller-manager", h.ControllerManager, h), componentCell(st, "kube-scheduler", h.Scheduler, h),
			healthCell(h.Kubelet), firstWords(h.Node), format.OrDash(h.Version), uptime(h), clock(h), fullest(h), expiry(st, h)}, "\t"))
	}
	return w.Flush()
}

func renderBalancers(out io.Writer, st status.Status) error {
	if balancesLocally(st) {
		return renderLocalBalancers(out, st)
	}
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
		fmt.Fprintf(w, "%s%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", head, h.Name, healthCell(h.SSH), healthCell(h.Units["haproxy"]), healthCell(h.Units["keepalived"]), vip, uptime(h), clock(h), fullest(h))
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
				cell = fmt.Sprintf("%s %s", s.State, format.Age(s.For.Duration()))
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

// componentCell is a component's table cell: its health, or else its pod's state. A star
// marks the leader.
func componentCell(st status.Status, component, health string, h facts.Host) string {
	cell := healthCell(health)
	if health == "" {
		cell = format.OrDash(h.Pods[component])
	}
	for _, l := range st.Leaders {
		if l.Component == component && l.Node == h.Name {
			return cell + "*"
		}
	}
	return cell
}

func firstWords(s string) string {
	head, _, _ := strings.Cut(s, ":")
	return format.OrDash(head)
}

// uptime formats the time since a host booted.
func uptime(h facts.Host) string {
	if h.Uptime == 0 {
		return "-"
	}
	return format.Age(h.Uptime.Duration())
}

// clock is a host's clock offset, or "ok" if that is within the measurement error.
func clock(h facts.Host) string {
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
func fullest(h facts.Host) string {
	cell, most := "-", -1.0
	for _, d := range h.Disks {
		if d.Used > most {
			cell, most = fmt.Sprintf("%.0f%% %s", d.Used*100, d.Path), d.Used
		}
	}
	return cell
}

func expiry(st status.Status, h facts.Host) string {
	if h.Expires == nil {
		return "-"
	}
	days := int(h.Expires.NotAfter.Sub(st.At).Hours() / 24)
	return fmt.Sprintf("%s in %d days", baseName(h.Expires.File), days)
}

func baseName(file string) string { return file[strings.LastIndex(file, "/")+1:] }
