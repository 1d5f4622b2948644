package progress

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/report/kubeconfig"
	"github.com/ha-install/ha-install/provision/run/session"
)

// RenderHistory prints one row for each past operation.
func RenderHistory(out io.Writer, all []history.Operation) error {
	if len(all) == 0 {
		fmt.Fprintln(out, "no operation is on record")
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tBEGAN\tTOOK\tBY\tCHANGED\tRESULT\tCOMMAND")
	for _, p := range all {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s\n", p.ID, p.Began.Local().Format(time.DateTime), format.ShortDuration(p.Took), format.OrDash(p.Operator), p.Changed, outcome(p), format.OrDash(p.Command))
	}
	return w.Flush()
}

// RenderCertificates prints one row for each certificate that a user was given.
func RenderCertificates(out io.Writer, all []kubeconfig.Certificate, now time.Time) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(out, "no certificate of a user is on record")
		return err
	}
	rows := "ISSUED\tBY\tUSER\tGROUPS\tVALID UNTIL\n"
	for _, c := range all {
		until := c.NotAfter.Local().Format(time.DateTime)
		if c.NotAfter.Before(now) {
			until += " (expired)"
		}
		cells := []string{c.Issued.Local().Format(time.DateTime), format.OrDash(c.By), c.User, format.OrDash(strings.Join(c.Groups, ",")), until}
		rows += strings.Join(cells, "\t") + "\n"
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	_, _ = io.WriteString(w, rows) // Flush reports a failure
	return w.Flush()
}

// RenderOperation prints a past operation and replays its events.
func RenderOperation(out io.Writer, p history.Operation, verbose bool) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, row := range [][2]string{
		{"operation", p.ID}, {"command", format.OrDash(p.Command)}, {"by", format.OrDash(p.Operator)}, {"cluster", format.OrDash(p.Cluster)},
		{"program", format.OrDash(p.Version)}, {"inventory", format.OrDash(p.Inventory)}, {"began", p.Began.Local().Format(time.DateTime)},
		{"took", format.ShortDuration(p.Took)}, {"result", outcome(p)}, {"changed", fmt.Sprintf("%d steps, %d already up to date", p.Changed, p.Unchanged)},
	} {
		fmt.Fprintf(w, "%s\t%s\n", row[0], row[1])
	}
	w.Flush()
	fmt.Fprintln(out)
	replay := PlainEvents(out, verbose)
	for _, e := range p.Entries {
		replay(e.Event)
	}
	if p.Error != "" {
		fmt.Fprintf(out, "\nended with exit code %d: %s\n", p.ExitCode, format.Indent(p.Error))
	}
}

// outcome is an operation's result and, if it did not finish, the phase it reached.
func outcome(p history.Operation) string {
	text := string(p.Result)
	if at := p.Where(); at != "" && p.Result != session.ResultDone {
		text += " at " + at
	}
	return text
}
