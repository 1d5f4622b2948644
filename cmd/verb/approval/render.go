package approval

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/cmd/view/progress"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/run/session"
)

// planGroup is a step that reads the same on several hosts within one stage.
type planGroup struct {
	phase.PlannedStep
	text  string // without the hosts
	hosts []string
}

// renderPlan prints a plan as text. Completed steps appear only if verbose is set.
func renderPlan(w io.Writer, p session.Plan, verbose bool) {
	if len(p.LeftOut) > 0 {
		fmt.Fprintf(w, "going on without %s\n", strings.Join(p.LeftOut, ", "))
	}
	if p.NoChanges() {
		fmt.Fprintf(w, "nothing to do for cluster %s\n", p.Cluster)
		if !verbose {
			return
		}
	} else {
		fmt.Fprintf(w, "plan for cluster %s, in this order:\n", p.Cluster)
	}
	for _, g := range grouped(withoutRepeats(p.Steps, verbose), verbose) {
		if g.State == phase.AlreadyDone && !verbose {
			continue
		}
		renderGroup(w, g, verbose)
	}
	renderRestarts(w, p.Steps)
	fmt.Fprintf(w, "\n%s to change, %d not known yet, %d done already\n", steps(p.Count(phase.ToChange)), p.Count(phase.NotKnown), p.Count(phase.AlreadyDone))
}

// withoutRepeats shows each changed line of a diff once, because every master has the same in its own step.
func withoutRepeats(steps []phase.PlannedStep, verbose bool) []phase.PlannedStep {
	steps = slices.Clone(steps)
	shown := map[string]bool{}
	for i, s := range steps {
		steps[i].Changes = slices.Clone(s.Changes)
		for j, c := range s.Changes {
			if verbose || c.Diff == "" || c.New || s.Parallel { // the steps of a parallel stage share their lines
				continue
			}
			lines := changedLines(c.Diff)
			if shown[lines] {
				steps[i].Changes[j].Diff = "(the same lines as above)"
			}
			shown[lines] = true
		}
	}
	return steps
}

func changedLines(diff string) string {
	var changed strings.Builder
	for line := range strings.Lines(diff) {
		if line[0] == '+' || line[0] == '-' {
			changed.WriteString(line)
		}
	}
	return changed.String()
}

func steps(n int) string {
	if n == 1 {
		return "1 step"
	}
	return fmt.Sprintf("%d steps", n)
}

func grouped(steps []phase.PlannedStep, verbose bool) []planGroup {
	var groups []planGroup
	for _, s := range steps {
		var text strings.Builder
		renderGroup(&text, planGroup{PlannedStep: s}, verbose)
		i := slices.IndexFunc(groups, func(g planGroup) bool { return mergeable(g.PlannedStep, s) && g.text == text.String() })
		if i < 0 {
			groups, i = append(groups, planGroup{PlannedStep: s, text: text.String()}), len(groups)
		}
		if s.Host != "" {
			groups[i].hosts = append(groups[i].hosts, s.Host)
		}
	}
	return groups
}

// mergeable reports whether two steps may share their lines. Sequential steps may not, unless
// they are already done.
func mergeable(a, b phase.PlannedStep) bool {
	return a.Stage == b.Stage && a.Host != "" && b.Host != "" && (a.Parallel || a.State == phase.AlreadyDone)
}

func renderGroup(w io.Writer, g planGroup, verbose bool) {
	word := map[phase.State]string{
		phase.NotKnown:    "  not known yet: it waits for " + format.Some(g.WaitsFor),
		phase.AlreadyDone: "  done",
		phase.GateOnly:    "  check only",
	}[g.State]
	fmt.Fprintf(w, "\n%s%s\n", strings.TrimRight(g.Phase+"  "+format.Some(g.hosts), " "), word)
	if g.State == phase.NotKnown && len(g.Changes) > 0 {
		fmt.Fprintln(w, "  at most:")
	}
	for _, c := range g.Changes {
		fmt.Fprintln(w, "  "+changeLine(c))
		for _, f := range c.Figures {
			fmt.Fprintf(w, "      %-9s %d -> %d\n", f.Name, f.Before, f.After)
		}
		if c.Diff != "" && (verbose || !c.New) {
			for line := range strings.Lines(c.Diff) {
				fmt.Fprint(w, "      "+strings.TrimSuffix(line, "\n")+"\n")
			}
		}
	}
}

// changeLine reads "+ file /etc/crictl.yaml 0644 (91 B)".
func changeLine(c phase.Change) string {
	sign := "~"
	if c.New {
		sign = "+"
	}
	parts := []string{sign, c.Kind, c.Name}
	if c.Mode != "" {
		parts = append(parts, c.Mode)
	}
	if c.Bytes > 0 {
		parts = append(parts, "("+units.Bytes(c.Bytes)+")")
	}
	line := strings.Join(parts, " ")
	if c.Withheld != "" {
		line += "  [not shown: " + c.Withheld + "]"
	}
	if c.Text != "" {
		line += "  " + c.Text
	}
	return line
}

// renderRestarts lists what is restarted or reloaded, in order.
func renderRestarts(w io.Writer, steps []phase.PlannedStep) {
	var lines []string
	for _, s := range steps {
		for _, c := range s.Changes {
			if c.Kind == "restart" || c.Kind == "reload" && s.Phase == "balancer" {
				at := ""
				if s.Host != "" {
					at = " on " + s.Host
				}
				if s.Parallel {
					at += "  (in parallel with other hosts)"
				}
				lines = append(lines, fmt.Sprintf("  %-8s %s%s", c.Kind, c.Name, at))
			}
		}
	}
	if len(lines) > 0 {
		fmt.Fprintf(w, "\nrestarts, in this order:\n%s\n", strings.Join(lines, "\n"))
	}
}

// ShowPlan prints a plan, and returns ErrChanges if it has changes.
func ShowPlan(c *cobra.Command, plan session.Plan, flags progress.RunFlags) error {
	if flags.Output == "json" {
		if err := json.NewEncoder(c.OutOrStdout()).Encode(plan); err != nil {
			return err
		}
	} else {
		renderPlan(c.OutOrStdout(), plan, flags.Verbose)
		if plan.Unapplied != "" {
			_, _ = fmt.Fprintln(c.OutOrStdout(), plan.Unapplied)
		}
	}
	if err := plan.RequireNoneLeftOut(); err != nil {
		return err
	}
	if !plan.NoChanges() {
		return &exitcode.ReportedError{Err: exitcode.ErrChanges}
	}
	return nil
}
