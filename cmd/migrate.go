package cmd

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
)

func newMigrate() *cobra.Command {
	c := &cobra.Command{Use: "migrate", Short: "Change the endpoint or the pod network of a running cluster"}
	c.AddCommand(newMigrateEndpoint(), newMigrateNetwork())
	cli.Group(c)
	return c
}
