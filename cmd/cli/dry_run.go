package cli

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// DryRunFlag adds --dry-run, which is the same on every verb that changes a cluster.
func DryRunFlag(c *cobra.Command, into *bool) {
	c.Flags().BoolVar(into, "dry-run", false, "only show the plan; change nothing")
}

// SpellPlanAsDryRun adds --dry-run to a verb whose switch --plan means that.
func SpellPlanAsDryRun(c *cobra.Command) {
	plan := c.Flags().Lookup("plan")
	if plan == nil || plan.Value.Type() != "bool" {
		return
	}
	c.Flags().VarPF(asPlan{plan.Value, c.Flags()}, "dry-run", "", plan.Usage).NoOptDefVal = "true"
	plan.Usage = "the same as --dry-run"
}

// asPlan sets --plan through its flag set, so that the flags which exclude --plan exclude --dry-run too.
type asPlan struct {
	pflag.Value
	flags *pflag.FlagSet
}

func (p asPlan) Set(value string) error { return p.flags.Set("plan", value) }
