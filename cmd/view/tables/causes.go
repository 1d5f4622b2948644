package tables

import (
	"fmt"
	"io"

	"github.com/ha-install/ha-install/cmd/cli/format"
	"github.com/ha-install/ha-install/provision/report/status"
)

// shownCauses keeps a rack without power from pushing the first cause off the screen.
const shownCauses = 5

// renderProblems begins with the causes, if any are known. The problems follow as their symptoms.
func renderProblems(out io.Writer, st status.Status) {
	if len(st.Causes) == 0 {
		renderList(out, "problems", st.Problems)
		return
	}
	fmt.Fprint(out, "\nproblems:\n")
	for _, c := range st.Causes[:min(len(st.Causes), shownCauses)] {
		renderCause(out, c)
	}
	if more := len(st.Causes) - shownCauses; more > 0 {
		fmt.Fprintf(out, "  and %d more causes, which -o json lists\n", more)
	}
	if len(st.Problems) > 0 {
		fmt.Fprintln(out, "  symptoms:")
	}
	for _, p := range st.Problems {
		fmt.Fprintf(out, "    %s\n", format.Indent(format.Indent(p)))
	}
}

func renderCause(out io.Writer, c status.Cause) {
	fmt.Fprintf(out, "  cause: %s\n", format.Indent(c.Text))
	if c.LastWords != "" {
		fmt.Fprintf(out, "    its log: %s\n", c.LastWords)
	}
	if c.Note != "" {
		fmt.Fprintf(out, "    %s\n", c.Note)
	}
	label := "see"
	if c.Fixes {
		label = "run"
	}
	if c.RunOn != "" {
		label += " on " + c.RunOn + ", as root"
	}
	fmt.Fprintf(out, "    %s: %s\n", label, c.Command)
}
