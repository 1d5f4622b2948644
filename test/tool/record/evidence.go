package record

import (
	"regexp"
	"slices"
	"strings"
)

// Page has the table of what is tested, in a checkout.
const Page = "test/evidence.md"

// emulated are the suites whose hosts have their own kernel.
var emulated = []string{"machines", "kernel", "defaults", "greedy-pods", "arm64"}

// A row names its suites in a comment, which readers do not see.
var evidenceCell = regexp.MustCompile(`\| [^|\n]*?<!-- ([-a-z0-9 ]+) --> \|`)

// Evidence returns the page with the evidence that the runs give for each row that names suites.
func Evidence(page string, runs map[string]Run) string {
	return evidenceCell.ReplaceAllStringFunc(page, func(cell string) string {
		suites := strings.Fields(evidenceCell.FindStringSubmatch(cell)[1])
		return "| " + weakest(suites, runs) + " <!-- " + strings.Join(suites, " ") + " --> |"
	})
}

// weakest returns the evidence of the suite that has the least.
func weakest(suites []string, runs map[string]Run) string {
	some := func(is func(Run) bool) bool {
		return slices.ContainsFunc(suites, func(s string) bool { return is(runs[s]) })
	}
	hosts := "containers"
	if slices.Contains(emulated, suites[0]) {
		hosts = "own kernel"
	}
	switch {
	case some(func(r Run) bool { return r.Suite != "" && !r.Passed }):
		return "**fails**"
	case some(func(r Run) bool { return r.Suite == "" }):
		return "**no record**"
	case some(func(r Run) bool { return r.Release != Release }):
		return hosts + ", **old**"
	}
	return hosts
}
