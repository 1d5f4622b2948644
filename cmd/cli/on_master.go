package cli

import "github.com/spf13/cobra"

// OnMaster returns a hidden verb that systemd runs on a master, and the value of its flag --config.
// file is that flag's default, and writer the verb that writes the file.
func OnMaster(use, does, file, writer string) (c *cobra.Command, config *string) {
	c = &cobra.Command{Use: use, Short: "On a master: " + does, Hidden: true, Args: UsageArgs(cobra.NoArgs)}
	return c, c.Flags().String("config", file, "configuration file written by "+writer)
}
