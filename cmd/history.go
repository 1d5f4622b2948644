package cmd

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/provision/history"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/session"
)

func newHistory() *cobra.Command {
	var output string
	c := inventoryArg(&cobra.Command{
		Use:   "history INVENTORY",
		Short: "List past operations: when, who, what, and how each ended",
		Long: `history lists past operations, newest first, from the journals of the reachable
masters. Each master keeps the last 50 operations in ` + host.JournalDir + `.

An operation that "broke off" never recorded a result: its process, machine or
connections died. The next apply resumes from the current state.`,
		Example: `  ha-install history inventory.yaml
  ha-install history show inventory.yaml          # the newest one
  ha-install history show inventory.yaml 20261122t171500z-3f9a2c`,
	})
	outputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connectToLook(c, args[0])
		if err != nil {
			return err
		}
		defer site.Close()
		all, err := history.List(c.Context(), site)
		if err != nil {
			return err
		}
		if output == "json" {
			return writeJSON(c.OutOrStdout(), historyOutput{Operations: append([]history.Operation{}, all...)})
		}
		return renderHistory(c.OutOrStdout(), all)
	}
	c.AddCommand(newHistoryShow())
	return c
}

func newHistoryShow() *cobra.Command {
	var output string
	var verbose bool
	c := inventoryArg(&cobra.Command{
		Use:   "show INVENTORY [ID]",
		Short: "Show one operation step by step; without an ID the newest",
	})
	complete := c.ValidArgsFunction
	c.ValidArgsFunction = func(c *cobra.Command, args []string, to string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return complete(c, args, to)
	}
	c.Args = usage(cobra.RangeArgs(1, 2))
	outputFlag(c, &output, "text", "json")
	c.Flags().BoolVarP(&verbose, "verbose", "v", false, "show the output of long commands too (kubeadm)")
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connectToLook(c, args[0])
		if err != nil {
			return err
		}
		defer site.Close()
		id, err := whichOperation(c.Context(), site, args[1:])
		if err != nil {
			return err
		}
		p, err := history.Show(c.Context(), site, id)
		if err != nil {
			return err
		}
		if output == "json" {
			return writeJSON(c.OutOrStdout(), p)
		}
		renderOperation(c.OutOrStdout(), p, verbose)
		return nil
	}
	return c
}

// whichOperation returns the given operation ID, or else the newest.
func whichOperation(ctx context.Context, site *session.Session, named []string) (string, error) {
	if len(named) > 0 {
		return named[0], nil
	}
	all, err := history.List(ctx, site)
	if err != nil {
		return "", err
	}
	if len(all) == 0 {
		return "", history.ErrNoOperation
	}
	return all[0].ID, nil
}

// renderHistory prints one row for each past operation.
func renderHistory(out io.Writer, all []history.Operation) error {
	if len(all) == 0 {
		fmt.Fprintln(out, "no operation is on record")
		return nil
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tBEGAN\tTOOK\tBY\tCHANGED\tRESULT\tCOMMAND")
	for _, p := range all {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s\n", p.ID, p.Began.Local().Format(time.DateTime), short(p.Took), dash(p.Operator), p.Changed, outcome(p), dash(p.Command))
	}
	return w.Flush()
}

// outcome is an operation's result and, if it did not finish, the phase it reached.
func outcome(p history.Operation) string {
	text := string(p.Result)
	if at := p.Where(); at != "" && p.Result != session.ResultDone {
		text += " at " + at
	}
	return text
}

// renderOperation prints a past operation and replays its events.
func renderOperation(out io.Writer, p history.Operation, verbose bool) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, row := range [][2]string{
		{"operation", p.ID}, {"command", dash(p.Command)}, {"by", dash(p.Operator)}, {"cluster", dash(p.Cluster)},
		{"program", dash(p.Version)}, {"inventory", dash(p.Inventory)}, {"began", p.Began.Local().Format(time.DateTime)},
		{"took", short(p.Took)}, {"result", outcome(p)}, {"changed", fmt.Sprintf("%d steps, %d already up to date", p.Changed, p.Unchanged)},
	} {
		fmt.Fprintf(w, "%s\t%s\n", row[0], row[1])
	}
	w.Flush()
	fmt.Fprintln(out)
	replay := plainEvents(out, verbose)
	for _, e := range p.Entries {
		replay(e.Event)
	}
	if p.Error != "" {
		fmt.Fprintf(out, "\nended with exit code %d: %s\n", p.ExitCode, indent(p.Error))
	}
}

// historyOutput is the output of `history -o json`.
type historyOutput struct {
	Operations []history.Operation `json:"operations"`
}
