package tables

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/charmbracelet/x/ansi"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates"
)

// The brief status must fit a screen of 100 columns and 24 rows.
const (
	briefColumns  = 100
	briefHostRows = 8  // with more hosts, those of one role and version share a row
	briefLines    = 23 // the last row is the prompt's
)

// renderBrief sums up a cluster that passes. It leaves out the columns that can only say "ok".
func renderBrief(out io.Writer, st status.Status) error {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range briefFacts(st) {
		fmt.Fprintf(w, "%s\t%s\n", row[0], row[1])
	}
	fmt.Fprintln(w, "\nHOST\tROLE\tVERSION\tUP\tFULLEST DISK\tFIRST CERTIFICATE EXPIRES")
	for _, hosts := range briefRows(st.Hosts) {
		fmt.Fprintln(w, briefRow(st, hosts))
	}
	if err := w.Flush(); err != nil {
		return err
	}
	tables := []string{""}
	for line := range strings.Lines(b.String()) {
		tables = append(tables, ansi.Truncate(strings.TrimRight(line, " \n"), briefColumns, "..."))
	}
	verdict := []string{fmt.Sprintf("%s  (%s)  -o wide shows every table", st.State, st.Took)}
	lines := slices.Concat(verdict, briefWarnings(st, len(verdict)+len(tables)), tables)
	_, err := io.WriteString(out, strings.Join(lines, "\n")+"\n")
	return err
}

// briefFacts returns the rows about the whole cluster, each with its title.
func briefFacts(st status.Status) [][2]string {
	endpoint := st.Endpoint.Address + ", answered by " + format.Some(st.Endpoint.Backends)
	if balancesLocally(st) {
		endpoint = st.Endpoint.Address + " on each node, answered by " + format.Some(st.Endpoint.Backends)
	}
	for _, h := range st.Hosts {
		if h.HoldsVIP {
			endpoint += "; " + h.Name + " holds the VIP"
		}
	}
	rows := [][2]string{{"etcd", st.Quorum.Numbers.String() + "   leader " + st.Quorum.LeaderName}, {"endpoint", endpoint}}
	if len(st.Zones) > 0 {
		rows = append(rows, [2]string{"zones", st.Zones.Summary()})
	}
	if st.DNS != nil {
		rows = append(rows, [2]string{"DNS", fmt.Sprintf("works on the %d nodes that were checked", len(st.DNS.Nodes))})
	}
	if len(st.Addons) > 0 {
		rows = append(rows, [2]string{"addons", briefAddons(st.Addons)})
	}
	if b := st.Backups; b != nil {
		newest := noBackup(b)
		if b.Newest != nil {
			newest = fmt.Sprintf("the newest is %s old, on %s", format.Age(b.Age.Duration()), b.Newest.Host)
		}
		rows = append(rows, [2]string{"backups", templates.BackupConfig{Every: b.Every.Duration(), Cron: b.Cron}.When() + "; " + newest})
	}
	if len(st.ChangeLog) > 0 {
		rows = append(rows, [2]string{"log", safeChanges(st.ChangeLog)})
	}
	for _, r := range st.Running {
		rows = append(rows, [2]string{"running", fmt.Sprintf("for %s: %s", r.Age, r.Holder)})
	}
	return rows
}

// briefRows gives each host a row, or else each kind of host.
func briefRows(hosts []facts.Host) (rows [][]facts.Host) {
	for _, h := range hosts {
		i := slices.IndexFunc(rows, func(row []facts.Host) bool { return row[0].Role == h.Role && row[0].Version == h.Version })
		if i < 0 || len(hosts) <= briefHostRows {
			rows, i = append(rows, nil), len(rows)
		}
		rows[i] = append(rows[i], h)
	}
	return rows
}

// briefRow shows the worst of its hosts: the latest boot, the fullest disk and the first expiry.
func briefRow(st status.Status, hosts []facts.Host) string {
	worst := hosts[0]
	for _, h := range hosts[1:] {
		worst.Name = fmt.Sprintf("%d hosts", len(hosts))
		worst.Uptime, worst.Disks = min(worst.Uptime, h.Uptime), slices.Concat(worst.Disks, h.Disks)
		if h.Expires != nil && (worst.Expires == nil || h.Expires.NotAfter.Before(worst.Expires.NotAfter)) {
			worst.Expires = h.Expires
		}
	}
	expires := "-"
	if worst.Expires != nil {
		expires = fmt.Sprintf("in %d days", int(worst.Expires.NotAfter.Sub(st.At).Hours()/24))
	}
	return strings.Join([]string{worst.Name, string(worst.Role), format.OrDash(worst.Version), uptime(worst), fullest(worst), expires}, "\t")
}
