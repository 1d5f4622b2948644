package record

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestOverdue(t *testing.T) {
	t.Parallel()
	runs := map[string]Run{
		"fresh":   {Commit: "head", Minutes: 5, Passed: true},
		"recent":  {Commit: "near", Minutes: 10, Passed: true},
		"old":     {Commit: "far", Minutes: 30, Passed: true},
		"untimed": {Commit: "far", Passed: true},
		"failed":  {Commit: "head", Minutes: 1},
	}
	behind := func(commit string) int { return map[string]int{"near": 1, "far": 9}[commit] }
	for minutes, want := range map[int]string{5: "", 10: "recent", 45: "old recent", 60: "failed", 150: "failed new old", 999: "failed new old untimed recent"} {
		if got := Overdue([]string{"fresh", "recent", "old", "untimed", "failed", "new"}, runs, behind, minutes); strings.Join(got, " ") != want {
			t.Errorf("in %d minutes: got %q, want %q", minutes, got, want)
		}
	}
}

func TestStoreReplacesOneRow(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "record.tsv")
	if err := os.WriteFile(path, []byte(header+"\nkeys\taaaa\t-\tpass\nadopt\taaaa\t20\tpass\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := Store(path, Run{Suite: "adopt", Commit: "bbbb", Minutes: 3})
	if got, _ := os.ReadFile(path); err != nil || string(got) != header+"\nadopt\tbbbb\t3\tfail\nkeys\taaaa\t-\tpass\n" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestTheRecordHasOnlySuitesOfTheMakefile(t *testing.T) {
	t.Parallel()
	runs, err := Read("../../" + File)
	makefile, unread := os.ReadFile("../../Makefile")
	if err != nil || unread != nil {
		t.Fatal(err, unread)
	}
	suites := strings.Fields(string(regexp.MustCompile(`(?m)^SUITES := (.*)$`).FindSubmatch(makefile)[1]))
	for suite := range runs {
		if !slices.Contains(suites, suite) {
			t.Errorf("%s has a row for %s, which is no suite", File, suite)
		}
	}
}

func TestEvidence(t *testing.T) {
	t.Parallel()
	runs := map[string]Run{"kernel": {Suite: "kernel", Passed: true}, "keys": {Suite: "keys", Passed: true}, "far": {Suite: "far"}}
	for suites, want := range map[string]string{"kernel": "own kernel", "keys": "containers", "keys far": "**fails**", "keys new": "**never**"} {
		row := func(evidence string) string {
			return "| a | " + evidence + " <!-- " + suites + " --> | b |\n| c | simulated | |"
		}
		if got := Evidence(row("old"), runs); got != row(want) {
			t.Errorf("got %q, want %q", got, row(want))
		}
	}
}

func TestTheManualHasTheEvidenceOfTheRecord(t *testing.T) {
	t.Parallel()
	runs, err := Read("../../" + File)
	page, unread := os.ReadFile("../../" + Page)
	if err != nil || unread != nil || !evidenceCell.Match(page) {
		t.Fatal(err, unread)
	}
	for line := range strings.Lines(string(page)) {
		if want := Evidence(line, runs); line != want {
			t.Errorf("%s has\n%swant\n%s", Page, line, want)
		}
	}
}
