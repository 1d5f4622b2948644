package approval

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/provision/run/session"
)

// HostApproval has the operator confirm a task by typing the names of its hosts.
type HostApproval struct {
	Hosts    []string
	What     string // "removes cp-4 from the cluster"
	Confirm  string // --confirm
	PlanOnly bool   // --plan
	// OfCluster means that Hosts has only the name of the cluster.
	OfCluster bool
}

// Run runs the task once the names are confirmed, or only shows its plan. On a terminal
// it shows the plan before the prompt. Otherwise it checks the names before it connects.
func (a HostApproval) Run(c *cobra.Command, args []string, t Task) error {
	switch {
	case a.PlanOnly:
		return t.ShowPlan(c)
	case a.Confirm != "":
		if !a.named(a.Confirm) {
			return a.wrongName(a.Confirm)
		}
	case cli.OnTerminal(c):
		return t.run(c, args, a.approve)
	default:
		if err := a.promptForNames(c); err != nil {
			return err
		}
	}
	return t.Run(c, args)
}

// approve shows the plan and, unless it is empty, prompts for the host names.
func (a HostApproval) approve(c *cobra.Command, t Task, s *session.Session) (*session.Plan, error) {
	plan, err := t.preview(c, s)
	if err == nil && !plan.NoChanges() {
		err = a.promptForNames(c)
	}
	return &plan, err
}

// name is the text that the operator must type.
func (a HostApproval) name() string { return strings.Join(a.Hosts, ",") }

// named reports whether given lists exactly the hosts, in any order.
func (a HostApproval) named(given string) bool {
	return SameNames(strings.FieldsFunc(given, func(r rune) bool { return r == ',' || unicode.IsSpace(r) }), a.Hosts)
}

// SameNames reports whether a and b hold the same names, in any order.
func SameNames(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

func (a HostApproval) promptForNames(c *cobra.Command) error {
	whose := "host's name"
	if len(a.Hosts) > 1 {
		whose = "hosts' names"
	} else if a.OfCluster {
		whose = "cluster's name"
	}
	fmt.Fprintf(c.ErrOrStderr(), "This %s. Type the %s (%s) to continue: ", a.What, whose, a.name())
	typed, err := cli.ReadName(c, "--confirm "+a.name())
	if err != nil {
		return err
	}
	if !a.named(typed) {
		return a.wrongName(typed)
	}
	return nil
}

func (a HostApproval) wrongName(given string) error {
	if a.OfCluster {
		return &exitcode.UsageError{Err: fmt.Errorf("%q is not the name of the cluster, %q; nothing was changed", given, a.name())}
	}
	if len(a.Hosts) > 1 {
		return &exitcode.UsageError{Err: fmt.Errorf("%q are not the names of the hosts, %q; nothing was changed", given, a.name())}
	}
	return &exitcode.UsageError{Err: fmt.Errorf("%q is not the name of the host, %q; nothing was changed", given, a.name())}
}
