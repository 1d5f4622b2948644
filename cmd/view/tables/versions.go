package tables

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/versions"
	"github.com/ha-install/ha-install/provision/software/upstream"
)

// RenderVersions prints the version tables. file is the inventory for the suggested command.
func RenderVersions(out io.Writer, v status.Versions, file string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	columns := append(append([]string{}, versions.Components...), versions.OfNodes...)
	fmt.Fprintln(w, "HOST\tROLE\tSSH\tAPISERVER\tCONTROLLER\tSCHEDULER\tETCD\tNODE\tKUBELET\tKUBEADM\tKUBECTL\tCONTAINERD\tRUNC")
	row := func(name, role, ssh, node string, s versions.Set) {
		cells := []string{name, role, ssh}
		for _, c := range columns {
			if c == "kubelet" {
				cells = append(cells, node)
			}
			cells = append(cells, format.OrDash(s.Of(c)))
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	for _, h := range v.Hosts {
		if h.Role != inventory.RoleLoadBalancer {
			row(h.Name, string(h.Role), healthCell(h.SSH), format.OrDash(h.Node), h.Set)
		}
	}
	if v.Offer.Bundle {
		row("bundle", "", "", "", v.Offer.Set)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := renderBalancerVersions(out, v); err != nil {
		return err
	}
	var silent []string
	for _, h := range v.Hosts {
		if h.SSH != "ok" {
			silent = append(silent, h.SSH)
		}
	}
	renderList(out, "not checked", silent)
	renderList(out, "warnings", v.Warnings)
	if v.Offer.Err != "" {
		fmt.Fprintf(out, "\nthe bundle is not shown: %s\n", format.Indent(v.Offer.Err))
	}
	if v.UpstreamErr != "" {
		fmt.Fprintf(out, "\nupstream's releases are not shown: %s\n", format.Indent(v.UpstreamErr))
	} else if v.Upstream != nil {
		fmt.Fprintln(out)
		if err := RenderReleases(out, v.Upstream); err != nil {
			return err
		}
	}
	next := ""
	if v.Next != "" {
		next = ": " + shell.Quote([]string{"ha-install", v.Next, file})
	}
	_, err := fmt.Fprintf(out, "\n%s%s\n", v.Summary, next)
	return err
}

func renderBalancerVersions(out io.Writer, v status.Versions) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	row := func(name, ssh string, s versions.Set) {
		fmt.Fprintln(w, strings.Join([]string{name, ssh, format.OrDash(s.Of("haproxy")), format.OrDash(s.Of("keepalived"))}, "\t"))
	}
	head := "\nBALANCER\tSSH\tHAPROXY\tKEEPALIVED\n"
	for _, h := range v.Hosts {
		if h.Balances || h.LocalBalancer {
			fmt.Fprint(w, head)
			row(h.Name, healthCell(h.SSH), h.Set)
			head = ""
		}
	}
	if v.Offer.Bundle && head == "" {
		row("bundle", "", v.Offer.Set)
	}
	return w.Flush()
}

// RenderReleases prints upstream's releases beside the tested ones.
func RenderReleases(out io.Writer, releases []upstream.Release) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "KUBERNETES\tUPSTREAM HAS\tTESTED WITH")
	for _, r := range releases {
		tested := cmp.Or(r.Tested, "none, but accepted")
		if !r.Supported {
			tested = "none; needs a newer ha-install"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", r.Minor, format.OrDash(r.Newest), tested)
	}
	return w.Flush()
}
