package tables

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/workflow/drill"
)

// drillHead holds the column titles of drillRow.
var drillHead = []string{
	"scenario", "verdict", "host", "failed writes", "failed reads", "write gap", "moved", "lost",
	"taken over", "new pod", "pod replaced", "workload", "failed lookups", "recovered",
}

// clientColumns is how many of them go into the first table. As one table, they would not fit 100 columns.
const clientColumns = 8

// renderDrill prints a row for each scenario, then the details of each, then the verdict.
func renderDrill(out io.Writer, r drill.Report) error {
	fmt.Fprintln(out)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	rows := [][]string{strings.Split(strings.ToUpper(strings.Join(drillHead, "\t")), "\t")}
	for _, s := range r.Scenarios {
		rows = append(rows, drillRow(s))
	}
	var clients, cluster string
	for _, row := range rows {
		clients += strings.Join(row[:clientColumns], "\t") + "\n"
		cluster += row[0] + "\t" + strings.Join(row[clientColumns:], "\t") + "\n"
	}
	_, _ = io.WriteString(w, clients+"\n"+cluster) // Flush reports a failure
	if err := w.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(out, `
(failures and gaps: client with new connections / long-lived client;
 moved: last failed request before the repair; taken over: etcd and lease leaders;
 workload: failed requests to a running pod on another host;
 failed lookups: cluster DNS on all other nodes, where over 1 s counts as failed;
 recovered: time from the repair until healthy; lost: acknowledged writes)`)
	for _, s := range r.Scenarios {
		fmt.Fprintf(out, "\n%s: %s", s.Scenario, s.Fails)
		if s.Host != "" {
			fmt.Fprintf(out, " (%s: %s)", s.Host, s.Why)
		}
		fmt.Fprintf(out, "\n  mitigated by: %s\n", s.Mitigates)
		for _, t := range s.Takeovers {
			fmt.Fprintf(out, "  %s\n", takeover(t))
		}
		for _, line := range drillNotes(s) {
			fmt.Fprintf(out, "  %s\n", line)
		}
		for _, reason := range s.Reasons {
			fmt.Fprintf(out, "  %s: %s\n", strings.ToLower(string(s.Verdict)), reason)
		}
	}
	_, err := fmt.Fprintf(out, "\n%s  (%s)\n", r.Verdict, format.ShortDuration(units.Seconds(r.Ended.Sub(r.Began))))
	return err
}

func drillRow(s drill.Result) []string {
	if s.Verdict == drill.LeftOut {
		row := slices.Repeat([]string{"-"}, len(drillHead))
		row[0], row[1] = s.Scenario, string(s.Verdict)
		return row
	}
	var writes, reads, gaps []string
	for _, c := range s.Clients {
		writes = append(writes, fmt.Sprintf("%d", c.FailedWrites))
		reads = append(reads, fmt.Sprintf("%d", c.FailedReads))
		gaps = append(gaps, drillTime(c.WriteGap))
	}
	taken := "-"
	if last, all := s.TakenOver(); len(s.Takeovers) > 0 {
		if taken = drillTime(last); !all {
			taken = "no"
		}
	}
	moved := "-"
	if s.Moved > 0 {
		moved = drillTime(s.Moved)
	}
	return []string{s.Scenario, string(s.Verdict), s.Host, strings.Join(writes, " / "), strings.Join(reads, " / "), strings.Join(gaps, " / "),
		moved, fmt.Sprint(s.Lost()), taken, podTime(s.Workload, func(w *drill.Workload) *units.Seconds { return w.Scheduled }),
		podTime(s.Workload, func(w *drill.Workload) *units.Seconds { return w.Replaced }), workloadCell(s.Workload), lookupsCell(s.Lookups),
		drillTime(s.Recovered)}
}

// podTime formats one of a workload's pod start times.
func podTime(w *drill.Workload, of func(*drill.Workload) *units.Seconds) string {
	if w == nil {
		return "-"
	}
	if at := of(w); at != nil {
		return drillTime(*at)
	}
	return "no"
}

// workloadCell counts the failed requests to the running pod.
func workloadCell(w *drill.Workload) string {
	switch {
	case w == nil:
		return "-"
	case w.Failed == 0:
		return "none"
	}
	return fmt.Sprintf("%d of %d", w.Failed, w.Requests)
}

func lookupsCell(nodes []drill.Lookups) string {
	if len(nodes) == 0 {
		return "-"
	}
	failed, total := 0, 0
	for _, l := range nodes {
		failed, total = failed+l.Failed, total+l.Total
	}
	return fmt.Sprintf("%d of %d", failed, total)
}

// drillNotes are sentences about the user's URLs, each node's lookups, and late answers.
func drillNotes(s drill.Result) []string {
	var lines []string
	for _, f := range s.URLs {
		line := fmt.Sprintf("%s: the longest gap was %s (API: %s); %d of %d requests failed", f.URL, drillTime(f.Gap), drillTime(s.WriteGap()), f.Failed, f.Requests)
		if f.Failed > 0 {
			line += "; the last one: " + f.LastFailure
		}
		lines = append(lines, line)
	}
	for _, l := range s.Lookups {
		lines = append(lines, fmt.Sprintf("DNS on %s (%s): %d of %d lookups failed, the slowest took %s", l.Node, l.From, l.Failed, l.Total, drillTime(l.Slowest)))
	}
	if w := s.Workload; w != nil && w.Late > 0 {
		lines = append(lines, fmt.Sprintf("%d requests to a running pod took up to %s; the pod network connected in time, so a host or the SSH tunnel was busy", w.Late, drillTime(w.Slowest)))
	}
	if w := s.Workload; w != nil && w.Worker != nil {
		lines = append(lines,
			whenItHappened("the Service stopped sending requests to "+s.Host, w.Worker.LeftService),
			whenItHappened("the Deployment's pod ran on another node", w.Worker.Deployment),
			whenItHappened("the StatefulSet's pod, which waits for its host, ran again", w.Worker.StatefulSet))
	}
	return lines
}

func whenItHappened(what string, at *units.Seconds) string {
	if at == nil {
		return "not seen: " + what
	}
	return what + " after " + drillTime(*at)
}

// drillPods describes the effect on pods; nil if no workload was measured.
func drillPods(w *drill.Workload) []string {
	if w == nil {
		return nil
	}
	pod := func(what string, at *units.Seconds) string {
		if at == nil {
			return what + " did not run before the repair"
		}
		return what + " ran after " + drillTime(*at)
	}
	return []string{
		fmt.Sprintf("%d of %d requests to a running pod failed", w.Failed, w.Requests),
		pod("a new pod", w.Scheduled), pod("a replacement pod", w.Replaced),
	}
}

func takeover(t drill.Takeover) string {
	if t.To == "" {
		return fmt.Sprintf("%s: no host took over from %s", t.What, t.From)
	}
	return fmt.Sprintf("%s: %s took over from %s after %s", t.What, t.To, t.From, drillTime(t.After))
}

// drillTime formats s as "0.31 s".
func drillTime(s units.Seconds) string { return fmt.Sprintf("%.2f s", s.Duration().Seconds()) }

// ShowDrill prints a report in the output format "text" or "json".
func ShowDrill(out io.Writer, r drill.Report, output string) error {
	if output == "json" {
		enc := json.NewEncoder(out)
		enc.SetIndent("", " ")
		return enc.Encode(r)
	}
	return renderDrill(out, r)
}
