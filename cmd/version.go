package cmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/exitcode"
)

// Version is set by the build.
var Version = "development"

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version of ha-install itself",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return &exitcode.UsageError{Err: errors.New("version takes no argument; `ha-install versions INVENTORY` shows what is on the hosts")}
			}
			return nil
		},
		Run: func(c *cobra.Command, _ []string) { fmt.Fprintf(c.OutOrStdout(), "ha-install version %s\n", Version) },
	}
}
