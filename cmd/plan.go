package cmd

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/apply"
	"github.com/ha-install/ha-install/provision/session"
)

func newPlan() *cobra.Command {
	var output, out string
	var verbose bool
	c := inventoryArg(&cobra.Command{
		Use:   "plan INVENTORY",
		Short: "Show what apply would do; nothing is changed",
		Long: `plan checks each step of apply against the hosts and shows what would change: file
diffs, packages, binaries, images, restarts in order, and etcd membership with the
quorum before and after. It marks steps that depend on an earlier step's result.
It never shows secrets.

All access to hosts, etcd and the API is read-only during a plan.

The exit code is 0 without changes and 2 with changes. If apply would refuse, plan
exits with the same code as apply.`,
		Example: `  ha-install plan inventory.yaml
  ha-install plan --out plan.json inventory.yaml
  ha-install apply --plan plan.json inventory.yaml`,
	})
	outputFlag(c, &output, "text", "json")
	c.Flags().StringVar(&out, "out", "", "also save the plan to this file, for apply --plan")
	_ = c.MarkFlagFilename("out", "json") // cannot fail: the flag exists
	c.Flags().BoolVarP(&verbose, "verbose", "v", false, "also show the content of new files, and completed steps")
	c.RunE = func(c *cobra.Command, args []string) error {
		cluster, base, err := loadToApply(c, args[0])
		if err != nil {
			return err
		}
		return planOnly(c, cluster, base, runFlags{output: output, verbose: verbose}, func(site *session.Session, tell func(string)) (session.Plan, error) {
			plan, err := apply.Workflow().Plan(c.Context(), site, tell)
			if err != nil || out == "" {
				return plan, err
			}
			data, err := json.MarshalIndent(plan, "", "  ")
			if err != nil {
				return plan, err
			}
			return plan, writeFile(out, append(data, '\n'))
		})
	}
	return c
}

// planOnly connects, waits for steps that an earlier run left running, then builds
// and shows a verb's plan. Text output includes notices as they arrive.
func planOnly(c *cobra.Command, cluster *inventory.Cluster, base string, run runFlags, make func(*session.Session, func(string)) (session.Plan, error)) error {
	site := connect(c, cluster, base)
	defer site.Close()
	if err := awaitSteps(c, site); err != nil {
		return err
	}
	tell := func(text string) { fmt.Fprintln(c.OutOrStdout(), indentBlock(text)) }
	if run.output == "json" {
		tell = nil
	}
	plan, err := make(site, tell)
	if err != nil {
		return err
	}
	return showPlan(c, plan, run.output, run.verbose)
}

// showPlan prints a plan, and returns errChanges if it has changes.
func showPlan(c *cobra.Command, plan session.Plan, output string, verbose bool) error {
	if output == "json" {
		if err := json.NewEncoder(c.OutOrStdout()).Encode(plan); err != nil {
			return err
		}
	} else {
		renderPlan(c.OutOrStdout(), plan, verbose)
	}
	if !plan.NoChanges() {
		return &saidError{Err: errChanges}
	}
	return nil
}
