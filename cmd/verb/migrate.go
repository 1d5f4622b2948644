package verb

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
)

func newMigrate() *cobra.Command {
	c := &cobra.Command{Use: "migrate", Short: "Change the endpoint, the pod network or the hosts' addresses"}
	c.AddCommand(newMigrateEndpoint(), newMigrateNetwork(), newMigrateAddresses())
	cli.Group(c)
	return c
}
