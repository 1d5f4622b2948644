package cmd

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/status"
	"github.com/ha-install/ha-install/provision/versions"
)

func newVersions() *cobra.Command {
	c := &cobra.Command{
		Use:   "versions INVENTORY",
		Short: "Compare the versions on every host with the bundle; nothing is changed",
		Long: `versions shows each host's versions above the bundle's. It covers static pods (from
their manifests), installed programs, and the running kubelet (from its Node). The
last line says whether an upgrade is due or was interrupted. If a host is
unreachable, that line names it and the exit code is 5.

` + versionsHelp,
	}
	render := func(out io.Writer, v status.Versions) error { return renderVersions(out, v, c.Flags().Arg(0)) }
	return looking(c, status.CollectVersions, render, func(v status.Versions) error {
		if err := v.Err(); err != nil {
			return &saidError{Err: err}
		}
		return nil
	})
}

// versionsHelp is the contract of -o json.
const versionsHelp = `-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
  state    none: no control plane; current: nothing to upgrade; due: an upgrade is
           possible; mixed: an upgrade was interrupted; refused: the upgrade is not
           allowed, see problems; unknown: some versions could not be read
  summary  the last line; next is the verb to run: upgrade or apply
  offer    kubernetes is the inventory's version; pods and programs are the
           bundle's versions by name
  hosts    ssh is "ok" or the connection error; pods are the static pods' image
           tags; programs are their reported versions, or "?"; node is the version
           of the running kubelet`

// renderVersions prints the version tables. file is the inventory for the suggested command.
func renderVersions(out io.Writer, v status.Versions, file string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	columns := append(append([]string{}, versions.Components...), versions.OfNodes...)
	fmt.Fprintln(w, "HOST\tROLE\tSSH\tAPISERVER\tCONTROLLER\tSCHEDULER\tETCD\tNODE\tKUBELET\tKUBEADM\tKUBECTL\tCONTAINERD\tRUNC")
	row := func(name, role, ssh, node string, s versions.Set) {
		cells := []string{name, role, ssh}
		for _, c := range columns {
			if c == "kubelet" {
				cells = append(cells, node)
			}
			cells = append(cells, dash(s.Of(c)))
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	for _, h := range v.Hosts {
		if h.Role != inventory.RoleLoadBalancer {
			row(h.Name, string(h.Role), mark(h.SSH), dash(h.Node), h.Set)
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
	if v.Offer.Err != "" {
		fmt.Fprintf(out, "\nthe bundle is not shown: %s\n", indent(v.Offer.Err))
	}
	next := ""
	if v.Next != "" {
		next = ": " + host.Quote([]string{"ha-install", v.Next, file})
	}
	_, err := fmt.Fprintf(out, "\n%s%s\n", v.Summary, next)
	return err
}

func renderBalancerVersions(out io.Writer, v status.Versions) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	row := func(name, ssh string, s versions.Set) {
		fmt.Fprintln(w, strings.Join([]string{name, ssh, dash(s.Of("haproxy")), dash(s.Of("keepalived"))}, "\t"))
	}
	head := "\nBALANCER\tSSH\tHAPROXY\tKEEPALIVED\n"
	for _, h := range v.Hosts {
		if h.Balances {
			fmt.Fprint(w, head)
			row(h.Name, mark(h.SSH), h.Set)
			head = ""
		}
	}
	if v.Offer.Bundle && head == "" {
		row("bundle", "", v.Offer.Set)
	}
	return w.Flush()
}
