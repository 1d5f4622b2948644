package approval

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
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
	like  string // the host whose step has the same changes, further up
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
	groups := grouped(withoutRepeats(p.Steps, verbose), verbose)
	if !verbose {
		groups = folded(groups)
	}
	for _, g := range groups {
		renderGroup(w, g, verbose)
	}
	renderRestarts(w, p.Steps)
	fmt.Fprintf(w, "\n%s to change, %d not known yet, %d done already\n", steps(p.Count(phase.ToChange)), p.Count(phase.NotKnown), p.Count(phase.AlreadyDone))
}

// folded leaves out what is done, gives checks in a row one line, and shows the changes that each host gets in its turn once.
func folded(groups []planGroup) (shown []planGroup) {
	first := map[string]planGroup{}
	for _, g := range groups {
		last := len(shown) - 1
		switch {
		case g.State == phase.AlreadyDone:
			continue
		case isPlainCheck(g) && last >= 0 && isPlainCheck(shown[last]):
			shown[last].Phase += ", " + g.Phase
			continue
		case g.State == phase.ToChange && len(g.hosts) == 1 && len(g.Changes) > 1:
			if earlier, repeats := first[g.outline()]; repeats && !slices.ContainsFunc(g.Changes, hasOwnDiff) {
				g.like, g.Changes = earlier.Host, nil
			} else if !repeats {
				first[g.outline()] = g
			}
		}
		shown = append(shown, g)
	}
	return shown
}

func isPlainCheck(g planGroup) bool {
	return g.State == phase.GateOnly && len(g.hosts)+len(g.Changes) == 0
}

func hasOwnDiff(c phase.Change) bool { return c.Diff != "" && !c.New && c.Diff != sameLines }

// outline is what a step changes, without its host's name and its diffs.
func (g planGroup) outline() string {
	lines := []string{g.Phase}
	for _, c := range g.Changes {
		lines = append(lines, strings.ReplaceAll(changeLine(c), g.Host, "HOST"), fmt.Sprint(c.Figures))
	}
	return strings.Join(lines, "\n")
}

const sameLines = "(the same lines as above)"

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
				steps[i].Changes[j].Diff = sameLines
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
	if g.like != "" {
		word = "  the same as on " + g.like
	}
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
		at := ""
		if s.Host != "" {
			at = " on " + s.Host
		}
		if s.Parallel {
			at += "  (in parallel with other hosts)"
		}
		names := map[string][]string{}
		for _, c := range s.Changes {
			if c.Kind == "restart" || c.Kind == "reload" && s.Phase == "balancer" {
				names[c.Kind] = append(names[c.Kind], c.Name)
			}
		}
		for _, kind := range slices.Sorted(maps.Keys(names)) {
			lines = append(lines, fmt.Sprintf("  %-8s %s%s", kind, strings.Join(names[kind], ", "), at))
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
