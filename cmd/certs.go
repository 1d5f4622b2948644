package cmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/status"
)

// errExpiry means that certs check found an expired or expiring certificate.
var errExpiry = errors.New("a certificate has expired, or is about to")

// defaultWithin is the default of --within: a certificate that expires sooner is due.
const defaultWithin = 30 * 24 * time.Hour

func newCerts() *cobra.Command {
	c := &cobra.Command{Use: "certs", Short: "Check and renew the certificates of all hosts"}
	c.AddCommand(newCertsCheck(), newCertsRenew())
	group(c)
	return c
}

func newCertsCheck() *cobra.Command {
	within := days(defaultWithin)
	c := &cobra.Command{
		Use:   "check INVENTORY",
		Short: "Show every certificate of every host, and whether processes use it; nothing is changed",
		Long: `check reads the certificate files and kubeconfigs of all hosts in parallel, over
SSH. It also makes a TLS handshake with every process that serves a certificate:
etcd (2379, 2380), API servers (6443) and kubelets (10250). It needs neither the
API nor etcd, and works with hosts down and with expired certificates.

check lists each process that started before its certificate file was written.
Restart that process to be sure that it uses the new file.

The exit code is 17 if a certificate has expired or is due (see --within).
Otherwise it is 5 if a host is unreachable.

` + certsHelp,
		Example: `  ha-install certs check inventory.yaml
  ha-install certs check --within 60d -o json inventory.yaml`,
	}
	c.Flags().Var(&within, "within", "report a certificate as due if it expires within this time: 30d, 12h")
	take := func(ctx context.Context, site *session.Session) status.Certificates {
		return status.CollectCertificates(ctx, site, time.Duration(within))
	}
	return looking(c, take, renderCerts, func(all status.Certificates) error {
		switch {
		case all.State != certs.Good:
			return &saidError{Err: errExpiry}
		case all.Err() != nil:
			return &saidError{Err: all.Err()}
		}
		return nil
	})
}

// certsHelp is the contract of -o json.
const certsHelp = `-o json prints one object with schema 1. The schema number rises only if a field
changes its meaning, not for new fields.
  state    of the worst certificate: ok, due (see --within), expired
  hosts    ssh is "ok" or the connection error; certificates are ordered by file:
           file, subject, names, issuer, serial (hexadecimal), ca, notBefore,
           notAfter, state, changed (modification time), renewal (kubeadm's name
           for it), process (its reader), served (address, serial, notAfter, error,
           same: it matches the file), restart (why the process needs a restart)`

// days is a duration that also understands days: "30d".
type days time.Duration

func (d *days) Set(text string) error {
	n, unit := 0, ""
	if _, err := fmt.Sscanf(text, "%d%s", &n, &unit); err == nil && unit == "d" && n >= 0 {
		*d = days(time.Duration(n) * 24 * time.Hour)
		return nil
	}
	v, err := time.ParseDuration(text)
	if err != nil || v < 0 {
		return errors.New("want a number of days (30d) or a duration (12h)")
	}
	*d = days(v)
	return nil
}

func (d *days) Type() string { return "duration" }

func (d *days) String() string { return spanOf(time.Duration(*d)) }

// spanOf formats d in days if it is exactly one day, or two days or more.
func spanOf(d time.Duration) string {
	if d >= 48*time.Hour || d >= 24*time.Hour && d%(24*time.Hour) == 0 {
		return fmt.Sprintf("%dd", int(d.Hours()/24))
	}
	return d.Round(time.Second).String()
}

// renderCerts prints the table of certs check.
func renderCerts(out io.Writer, all status.Certificates) error {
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
	_, err := fmt.Fprintf(out, "\n%d certificates on %d of %d hosts: %d expired, %d expire within %s\n", total, len(all.Hosts)-len(silent), len(all.Hosts), expired, due, spanOf(all.Within.Duration()))
	return err
}

// shortFile leaves out the directory that nearly all files are in.
func shortFile(file string) string { return strings.TrimPrefix(file, "/etc/kubernetes/") }

// someNames shortens a list of names to the first few and a count of the rest.
func someNames(names []string) string {
	const shown = 2
	if len(names) <= shown+1 {
		return dash(strings.Join(names, ","))
	}
	return fmt.Sprintf("%s +%d", strings.Join(names[:shown], ","), len(names)-shown)
}

func expires(c certs.Certificate, now time.Time) string {
	left := c.NotAfter.Sub(now)
	switch {
	case now.Before(c.NotBefore):
		return "NOT VALID YET"
	case left <= 0:
		return "EXPIRED " + spanOf(-left) + " ago"
	case c.State == certs.Due:
		return "DUE in " + spanOf(left)
	}
	return "in " + spanOf(left)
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
