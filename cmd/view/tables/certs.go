package tables

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/inventory/duration"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/report/status"
)

// RenderCerts prints the table of certs check.
func RenderCerts(out io.Writer, all status.Certificates) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "HOST\tFILE\tSUBJECT\tNAMES\tISSUER\tEXPIRES\tSERIAL\tIN USE")
	var restarts, problems, silent []string
	total, due, expired := 0, 0, 0
	for _, h := range all.Hosts {
		if h.SSH != "ok" {
			silent = append(silent, h.SSH)
			fmt.Fprintf(w, "%s\t-\t-\t-\t-\tDOWN\t-\t-\n", h.Name)
		}
		for _, c := range h.Certificates {
			total++
			switch c.State {
			case certs.Due:
				due++
			case certs.Expired:
				expired++
			}
			fmt.Fprintln(w, strings.Join([]string{h.Name, shortFile(c.File), c.Subject, someNames(c.Names), c.Issuer, expires(c, all.At), c.Serial, inUse(c)}, "\t"))
			if c.Restart != "" {
				restarts = append(restarts, fmt.Sprintf("%s: %s: %s", h.Name, shortFile(c.File), c.Restart))
			}
			if c.Served != nil && c.Served.Err != "" {
				problems = append(problems, fmt.Sprintf("%s: %s: %s", h.Name, c.Served.Address, c.Served.Err))
			}
		}
		for _, p := range h.Problems {
			problems = append(problems, h.Name+": "+p)
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	renderList(out, "not checked", silent)
	renderList(out, "problems", problems)
	renderList(out, "restart needed", restarts)
	_, err := fmt.Fprintf(out, "\n%d certificates on %d of %d hosts: %d expired, %d expire within %s\n", total, len(all.Hosts)-len(silent), len(all.Hosts), expired, due, duration.Format(all.Within.Duration()))
	return err
}

// shortFile leaves out the directory that nearly all files are in.
func shortFile(file string) string { return strings.TrimPrefix(file, "/etc/kubernetes/") }

// someNames shortens a list of names to the first few and a count of the rest.
func someNames(names []string) string {
	const shown = 2
	if len(names) <= shown+1 {
		return format.OrDash(strings.Join(names, ","))
	}
	return fmt.Sprintf("%s +%d", strings.Join(names[:shown], ","), len(names)-shown)
}

func expires(c certs.Certificate, now time.Time) string {
	left := c.NotAfter.Sub(now)
	switch {
	case now.Before(c.NotBefore):
		return "NOT VALID YET"
	case left <= 0:
		return "EXPIRED " + format.Days(-left) + " ago"
	case c.State == certs.Due:
		return "DUE in " + format.Days(left)
	}
	return "in " + format.Days(left)
}

// inUse is the table cell that shows whether the process serves the file's certificate.
func inUse(c certs.Certificate) string {
	switch {
	case c.Served == nil && c.Restart != "":
		return "restart " + c.Process
	case c.Served == nil:
		return "-"
	case c.Served.Serial == "":
		return "no answer"
	case !c.Served.Same:
		return "NO, " + c.Served.Serial
	case c.Restart != "":
		return "yes; restart " + c.Process
	}
	return "yes"
}
