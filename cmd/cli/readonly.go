package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/run/session"
)

// ReadOnlyVerb makes c a read-only verb: take queries the hosts, render prints the result
// unless -o json is set, and verdict sets the exit code. Slow hosts are skipped.
func ReadOnlyVerb[T any](c *cobra.Command, take func(context.Context, *session.Session) T, render func(io.Writer, T) error, verdict func(T) error) *cobra.Command {
	var output string
	InventoryArg(c)
	OutputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		s, err := ConnectReadOnly(c, args[0])
		if err != nil {
			return err
		}
		defer s.Close()
		seen := take(c.Context(), s)
		if output == "json" {
			err = format.WriteJSON(c.OutOrStdout(), seen)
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

// ConnectReadOnly loads an inventory and connects to the hosts that answer quickly.
func ConnectReadOnly(c *cobra.Command, file string) (*session.Session, error) {
	cluster, base, err := Load(c, file)
	if err != nil {
		return nil, err
	}
	return session.ConnectAsync(c.Context(), cluster, base, Dial(c.Context())), nil
}
