package verb

import (
	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
)

// newAlerts is what apply runs on a master before it starts the watcher. The watcher itself runs in "backup record".
func newAlerts() *cobra.Command {
	turn, config := cli.OnMaster("turn", "send a test to each new receiver of alerts", templates.AlertsConfigPath, "apply")
	turn.Flags().Bool("check", false, "check that this master could send alerts")
	_ = turn.MarkFlagRequired("check") // cannot fail: the flag exists
	quiet := turn.Flags().Bool("skip-destinations", false, "leave the receivers out")
	turn.RunE = func(c *cobra.Command, _ []string) error {
		options, err := timers.LoadWatcher(*config)
		if err != nil {
			return err
		}
		return timers.CheckWatcher(c.Context(), options, !*quiet)
	}
	c := &cobra.Command{Use: "alerts", Short: "On a master: check the watcher", Hidden: true}
	cli.Group(c)
	c.AddCommand(turn)
	return c
}
