package record

import (
	"regexp"
	"slices"
	"strings"
)

// Page has the table of what is tested, in a checkout.
const Page = "cmd/docs/limits.md"

// emulated are the suites whose hosts have their own kernel.
var emulated = []string{"machines", "kernel", "defaults", "arm64"}

// A row names its suites in a comment, which readers do not see.
var evidenceCell = regexp.MustCompile(`\| [^|\n]*?<!-- ([-a-z0-9 ]+) --> \|`)

// Evidence returns the page with the evidence that the runs give for each row that names suites.
func Evidence(page string, runs map[string]Run) string {
	return evidenceCell.ReplaceAllStringFunc(page, func(cell string) string {
		suites := strings.Fields(evidenceCell.FindStringSubmatch(cell)[1])
		evidence := "containers"
		switch {
		case slices.ContainsFunc(suites, func(s string) bool { return runs[s].Suite == "" }):
			evidence = "**never**"
		case slices.ContainsFunc(suites, func(s string) bool { return !runs[s].Passed }):
			evidence = "**fails**"
		case slices.Contains(emulated, suites[0]):
			evidence = "own kernel"
		}
		return "| " + evidence + " <!-- " + strings.Join(suites, " ") + " --> |"
	})
}
