package cmd

import (
	"context"
	"encoding/json"
	"io"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/provision/session"
)

// looking makes c a read-only verb: take queries the hosts, render prints the result
// unless -o json is set, and verdict sets the exit code. Slow hosts are skipped.
func looking[T any](c *cobra.Command, take func(context.Context, *session.Session) T, render func(io.Writer, T) error, verdict func(T) error) *cobra.Command {
	var output string
	inventoryArg(c)
	outputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		site, err := connectToLook(c, args[0])
		if err != nil {
			return err
		}
		defer site.Close()
		seen := take(c.Context(), site)
		if output == "json" {
			err = writeJSON(c.OutOrStdout(), seen)
		} else {
			err = render(c.OutOrStdout(), seen)
		}
		if err != nil {
			return err
		}
		return verdict(seen)
	}
	return c
}

// connectToLook loads an inventory and connects to the hosts that answer quickly.
func connectToLook(c *cobra.Command, file string) (*session.Session, error) {
	cluster, base, err := load(c, file)
	if err != nil {
		return nil, err
	}
	return session.ConnectAsync(c.Context(), cluster, base, session.SSH), nil
}

// writeJSON prints v as indented JSON.
func writeJSON(out io.Writer, v any) error {
	enc := json.NewEncoder(out)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}
