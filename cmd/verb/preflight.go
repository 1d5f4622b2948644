package verb

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/step/node"
)

func newPreflight() *cobra.Command {
	var output string
	c := cli.InventoryArg(&cobra.Command{
		Use:   "preflight INVENTORY",
		Short: "Check that all hosts meet the requirements; nothing is changed",
		Long: `preflight checks all hosts in parallel and shows every problem in one table.

It does not measure etcd's disk speed, which requires writing to the disk. apply
measures that before it changes anything else.`,
	})
	cli.OutputFlag(c, &output, "text", "json")
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := cli.Load(c, args[0])
		if err != nil {
			return err
		}
		s := cli.Connect(c, cluster, base)
		defer s.Close()
		s.SetReadOnly()
		software, err := inputs.BundleForHosts(c.Context(), s)
		if err != nil { // the other checks still work
			fmt.Fprintln(c.ErrOrStderr(), "warning: skipping the bundle's host requirements:", err)
		}
		if software != nil {
			defer software.Close()
		}
		report := node.PreflightReport(c.Context(), s, software)
		if output == "json" {
			if err := json.NewEncoder(c.OutOrStdout()).Encode(report); err != nil {
				return err
			}
		} else if err := report.Render(c.OutOrStdout()); err != nil {
			return err
		}
		if err := report.Err(); err != nil {
			return &exitcode.ReportedError{Err: err}
		}
		return nil
	}
	return c
}
