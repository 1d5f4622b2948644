package verb

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/templates"
)

// newCertsTurn is what the renewal timer on a master runs.
func newCertsTurn() *cobra.Command {
	var check bool
	c, config := cli.OnMaster("turn", "renew its certificates that are due, if it is its turn", templates.RenewalConfigPath, "apply")
	c.Flags().BoolVar(&check, "check", false, "only check that this master could renew its certificates")
	c.RunE = func(c *cobra.Command, _ []string) error {
		timer, err := renew.LoadTimer(*config, session.Operation{Command: c.CommandPath(), Version: c.Root().Version, ExitCode: exitcode.Of})
		if err != nil {
			return err
		}
		if check {
			return timer.Check(c.Context())
		}
		timer.Operation.Operator = "timer@" + timer.Config.Host
		outcome, err := timer.Run(c.Context(), &phase.Runner{})
		// The timer fires often, so log only the runs that have changed something.
		if strings.HasPrefix(outcome, "renewed ") || strings.Contains(outcome, "defragmented ") || outcome != "" && cli.OnTerminal(c) {
			fmt.Fprintln(c.OutOrStdout(), outcome)
		}
		return err
	}
	return c
}
