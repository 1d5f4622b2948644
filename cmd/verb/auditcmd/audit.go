// Package auditcmd is the verb ha-install audit.
package auditcmd

import (
	"bytes"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/report/audit"
)

const help = `audit compares every node with the control plane and worker checks (sections 1 to 4)
of the ` + audit.Benchmark + `. It reads what runs, and changes nothing.

  fail            the cluster does not do what the benchmark asks
  unchecked       a host, a component or the API did not answer
  explained       it fails by a default, and audit gives the reason
  review          only a person can judge it
  pass, not-applicable

The exit code is 20 if a check fails or is unchecked. An audit is no certification.`

// New returns the verb. version goes into the report.
func New(version string) *cobra.Command {
	var output, report string
	var verbose bool
	c := cli.InventoryArg(&cobra.Command{
		Use: "audit INVENTORY", Short: "Check the cluster against the CIS benchmark", Long: help,
		Example: "  ha-install audit --report audit.html inventory.yaml",
	})
	cli.OutputFlag(c, &output, "text", "json")
	c.Flags().StringVar(&report, "report", "", "write all checks as an HTML page to this file")
	c.Flags().BoolVarP(&verbose, "verbose", "v", false, "also show the checks that pass")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := cli.Writable(report); err != nil {
			return &exitcode.UsageError{Err: fmt.Errorf("--report: %w", err)}
		}
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		s := cli.Connect(c, cluster, base)
		defer s.Close()
		s.SetReadOnly()
		r := audit.Run(c.Context(), s)
		if output == "json" {
			err = format.WriteJSON(c.OutOrStdout(), r)
		} else {
			writeText(c.OutOrStdout(), r, verbose)
		}
		if err == nil && report != "" {
			err = savePage(report, r, version)
		}
		if err == nil && !r.Clean() {
			err = &exitcode.ReportedError{Err: exitcode.ErrAudit}
		}
		return err
	}
	return c
}

// writeText ends with the failures, where a reader looks first.
func writeText(out io.Writer, r audit.Report, verbose bool) {
	for _, result := range slices.Backward(audit.Results) {
		for _, f := range r.Findings {
			if f.Result != result || !verbose && (result == audit.Pass || result == audit.NotApplicable) {
				continue
			}
			fmt.Fprintf(out, "%-9s  %-6s  %s (%s)\n", f.Result, f.ID, f.Title, hosts(f.Hosts))
			for _, line := range []string{f.Seen, f.Why} {
				if line != "" {
					fmt.Fprintf(out, "%19s%s\n", "", line)
				}
			}
		}
	}
	fmt.Fprintf(out, "\n%s: %s\n", r.Benchmark, summary(r))
}

func hosts(names []string) string {
	const most = 6
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most-1], ", "), len(names)-most+1)
	}
	return strings.Join(names, ", ")
}

func summary(r audit.Report) string {
	var counts []string
	for _, result := range audit.Results {
		counts = append(counts, fmt.Sprint(r.Counts[result], " ", result))
	}
	return strings.Join(counts, ", ")
}

//go:embed audit.html
var pageHTML string

var page = template.Must(template.New("audit").Funcs(template.FuncMap{"hosts": hosts, "summary": summary, "has": has}).Parse(pageHTML))

func has(r audit.Report, result audit.Result) bool {
	return slices.ContainsFunc(r.Findings, func(f audit.Finding) bool { return f.Result == result })
}

func savePage(file string, r audit.Report, version string) error {
	var text bytes.Buffer
	err := page.Execute(&text, struct {
		Report  audit.Report
		Results []audit.Result
		Version string
	}{r, audit.Results, version})
	if err != nil {
		return err
	}
	return cli.WriteReport(file, text.Bytes())
}
