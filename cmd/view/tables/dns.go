package tables

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/ha-install/ha-install/provision/kube/clusterdns"
)

// renderDNS has a row for each node that was asked.
func renderDNS(out io.Writer, r *clusterdns.Report) error {
	if r == nil || len(r.Nodes) == 0 {
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nDNS ON\tOWN POD\tLOOKUP\tREACHES PODS ON")
	for _, n := range r.Nodes {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", n.Name, ownPodCell(n), lookupCell(n), peersCell(n))
	}
	if r.Limit != "" {
		fmt.Fprintf(w, "(%s)\n", r.Limit)
	}
	return w.Flush()
}

func ownPodCell(n clusterdns.Node) string {
	switch {
	case n.Pod == "":
		return "none"
	case n.PodErr != "":
		return "DOWN"
	}
	return "ok"
}

func lookupCell(n clusterdns.Node) string {
	switch {
	case n.Err != "":
		return "FAILS"
	case n.Took == nil:
		return "-"
	}
	return fmt.Sprintf("%d ms", max(1, n.Took.Duration().Milliseconds()))
}

func peersCell(n clusterdns.Node) string {
	if len(n.Peers) == 0 {
		return "-"
	}
	cut := n.Unreached()
	cell := fmt.Sprintf("%d of %d nodes", len(n.Peers)-len(cut), len(n.Peers))
	if len(cut) > 0 {
		cell += ", NOT " + strings.Join(cut, ", ")
	}
	if cut := n.UnreachedOverIPv6(); len(cut) > 0 {
		cell += ", over IPv6 NOT " + strings.Join(cut, ", ")
	}
	return cell
}
