package record

import (
	"maps"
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
		"fresh":  {Commit: "head", Minutes: 5, Passed: true},
		"recent": {Commit: "near", Minutes: 10, Passed: true},
		"old":    {Commit: "far", Minutes: 30, Passed: true},
		"failed": {Commit: "head", Minutes: 1},
	}
	behind := func(commit string) int { return map[string]int{"near": 1, "far": 9}[commit] }
	for minutes, want := range map[int]string{5: "", 10: "recent", 45: "old recent", 60: "failed", 150: "failed new old", 999: "failed new old recent"} {
		if got := Overdue([]string{"fresh", "recent", "old", "failed", "new"}, runs, behind, minutes); strings.Join(got, " ") != want {
			t.Errorf("in %d minutes: got %q, want %q", minutes, got, want)
		}
	}
}

// firstRecord has a row that was entered by hand, a pass and a failure.
func firstRecord(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "record.tsv")
	if err := os.WriteFile(path, []byte(firstHeader+"\nkeys\taaaa\t-\tpass\nfar\taaaa\t12\tpass\nadopt\taaaa\t20\tfail\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestAPassKeepsTheCountOfFailures(t *testing.T) {
	t.Parallel()
	path := firstRecord(t)
	for _, passed := range []bool{true, false, true} {
		if err := Store(path, Run{Suite: "adopt", Commit: "bbbb", Minutes: 3, Passed: passed}); err != nil {
			t.Fatal(err)
		}
	}
	want := map[string]Run{
		"adopt": {Suite: "adopt", Commit: "bbbb", Minutes: 3, Passed: true, Failures: 2, Release: Release},
		"far":   {Suite: "far", Commit: "aaaa", Minutes: 12, Passed: true},
	}
	if got, err := Read(path); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestARowThatWasEditedByHandIsRefused(t *testing.T) {
	t.Parallel()
	path := firstRecord(t)
	stored := Store(path, Run{Suite: "adopt", Commit: "bbbb", Minutes: 3})
	content, err := os.ReadFile(path)
	if stored != nil || err != nil {
		t.Fatal(stored, err)
	}
	for old, edit := range map[string]string{
		"adopt": "keys", "bbbb": "cccc", "\t3\t": "\t4\t", "\tfail\t": "\tpass\t", "\t2\t": "\t0\t", "\t-\t": "\t" + Release + "\t",
		"\nfar": "\nkeys\tbbbb\t9\tpass\nfar",
	} {
		if err := os.WriteFile(path, []byte(strings.Replace(string(content), old, edit, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		if runs, err := Read(path); err == nil {
			t.Errorf("%q in place of %q was read: %v", edit, old, runs)
		}
	}
}

func TestTheRecordHasTheSuitesOfTheMakefile(t *testing.T) {
	t.Parallel()
	runs, err := Read("../../../" + File)
	makefile, unread := os.ReadFile("../../../Makefile")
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
	runs := map[string]Run{
		"kernel": {Suite: "kernel", Passed: true, Release: Release},
		"keys":   {Suite: "keys", Passed: true, Release: Release},
		"years":  {Suite: "years", Passed: true, Release: "aaaa"},
		"far":    {Suite: "far", Release: Release},
	}
	for suites, want := range map[string]string{
		"kernel": "own kernel", "keys": "containers", "keys years": "containers, **old**",
		"keys far": "**fails**", "new far": "**fails**", "years new": "**no record**",
	} {
		row := func(evidence string) string {
			return "| a | " + evidence + " <!-- " + suites + " --> | b |\n| c | simulated | |"
		}
		if got := Evidence(row("old"), runs); got != row(want) {
			t.Errorf("got %q, want %q", got, row(want))
		}
	}
}

func TestThePageHasTheEvidenceOfTheRecord(t *testing.T) {
	t.Parallel()
	runs, err := Read("../../../" + File)
	page, unread := os.ReadFile("../../../" + Page)
	if err != nil || unread != nil || !evidenceCell.Match(page) {
		t.Fatal(err, unread)
	}
	for line := range strings.Lines(string(page)) {
		if want := Evidence(line, runs); line != want {
			t.Errorf("%s has\n%swant\n%srun make evidence", Page, line, want)
		}
	}
}
