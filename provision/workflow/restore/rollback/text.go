package rollback

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/ha-install/ha-install/provision/run/session"
)

// The plan's table must fit on a screen beside the rest of the plan.
const mostRows, mostNames, mostNamespaces = 12, 10, 3

// indent aligns a line with the values of the plan's summary.
const indent = "         "

// rewritten are the kinds that a running cluster writes by itself all the time.
var rewritten = []string{"events", "leases", "endpoints", "endpointslices", "ciliumendpoints.cilium.io"}

// Text returns the lines for the plan's summary, without a final line break.
func Text(c session.ObjectChanges) string {
	if c.NotCompared != "" {
		return "objects  not compared with the backup: " + c.NotCompared
	}
	rows := slices.DeleteFunc(slices.Clone(c.Counts), func(row session.ObjectCount) bool { return slices.Contains(rewritten, row.Kind) })
	total := sum(rows)
	head := fmt.Sprintf("objects  %d return, %d change, %d go", total.Return, total.Change, total.Go)
	if c.OtherHistory {
		head = fmt.Sprintf("objects  %d return, %d go; any other may change, because the backup is from another history", total.Return, total.Go)
	}
	if len(rows) < len(c.Counts) {
		head += "; events, leases and endpoints are not counted"
	}
	lines := slices.Concat([]string{head}, table(rows, c.OtherHistory), access(c.Access))
	if len(rows) > mostRows || len(c.Access) > mostNames {
		lines = append(lines, indent+"--plan -o json lists all")
	}
	return strings.Join(lines, "\n")
}

func sum(rows []session.ObjectCount) (total session.ObjectCount) {
	for _, row := range rows {
		total.Return += row.Return
		total.Change += row.Change
		total.Go += row.Go
	}
	return total
}

// largestFirst ranks what returns or goes above what changes, because controllers change objects all the time.
func largestFirst(a, b session.ObjectCount) int {
	return cmp.Or(cmp.Compare(b.Return+b.Go, a.Return+a.Go), cmp.Compare(b.Change, a.Change))
}

func table(rows []session.ObjectCount, otherHistory bool) []string {
	if len(rows) == 0 {
		return nil
	}
	slices.SortStableFunc(rows, largestFirst)
	if len(rows) > mostRows {
		rows = byKind(rows)
	}
	if len(rows) > mostRows {
		rest := sum(rows[mostRows-1:])
		rest.Kind = fmt.Sprintf("%d more kinds", len(rows)-mostRows+1)
		rows = append(rows[:mostRows-1], rest)
	}
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, indent+"KIND\tNAMESPACE\tRETURN\tCHANGE\tGO")
	for _, row := range rows {
		change := strconv.Itoa(row.Change)
		if otherHistory {
			change = "?"
		}
		fmt.Fprintf(w, "\n%s%s\t%s\t%d\t%s\t%d", indent, row.Kind, cmp.Or(row.Namespace, "-"), row.Return, change, row.Go)
	}
	_ = w.Flush() // a builder takes every write
	return []string{out.String()}
}

// byKind makes one row of each kind. It names the namespaces of the first rows.
func byKind(rows []session.ObjectCount) (folded []session.ObjectCount) {
	var kinds []string
	ofKind := map[string][]session.ObjectCount{}
	for _, row := range rows {
		if ofKind[row.Kind] == nil {
			kinds = append(kinds, row.Kind)
		}
		ofKind[row.Kind] = append(ofKind[row.Kind], row)
	}
	for _, kind := range kinds {
		var names []string
		for _, row := range ofKind[kind][:min(len(ofKind[kind]), mostNamespaces)] {
			names = append(names, row.Namespace)
		}
		row := sum(ofKind[kind])
		row.Kind, row.Namespace = kind, strings.Join(names, ", ")
		if more := len(ofKind[kind]) - len(names); more > 0 {
			row.Namespace += fmt.Sprintf(" and %d more", more)
		}
		folded = append(folded, row)
	}
	slices.SortStableFunc(folded, largestFirst)
	return folded
}

func access(objects []session.AccessObject) []string {
	if len(objects) == 0 {
		return nil
	}
	lines := []string{"access   these grant access as they did at the backup; if somebody has revoked it since, revoke it again afterwards"}
	for _, o := range objects[:min(len(objects), mostNames)] {
		does, name := "changes", path.Join(o.Namespace, o.Name)
		if o.Returns {
			does = "returns"
		}
		if strings.ContainsFunc(name, func(r rune) bool { return !strconv.IsPrint(r) }) { // RBAC allows almost any name
			name = strconv.Quote(name)
		}
		lines = append(lines, fmt.Sprintf("%s%s  %s %s", indent, does, o.Kind, name))
	}
	if more := len(objects) - mostNames; more > 0 {
		lines = append(lines, fmt.Sprintf("%sand %d more", indent, more))
	}
	return lines
}
