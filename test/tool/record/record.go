// Package record keeps the last result of each long suite and the count of its failures, and says which are most overdue.
package record

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strconv"
	"strings"
)

// File is the record's path in a checkout.
const File = "test/e2e/record.tsv"

// Release is the last release. Run make evidence after a change.
const Release = "6f389c4d"

const (
	header = "suite\tcommit\tminutes\tresult\tfailures\tlast release\tchecksum"
	// firstHeader is that of records without checksums. Their rows without minutes were entered by hand.
	firstHeader = "suite\tcommit\tminutes\tresult"
)

// limit is how many minutes a suite may take. It stands in for the duration of one that has not passed.
const limit = 60

// Run is the last run of a suite.
type Run struct {
	Suite, Commit string
	Minutes       int
	Passed        bool
	Failures      int    // of all its recorded runs
	Release       string // the last release at that time, or ""
}

// row ends in a checksum of its cells, which shows an edit by hand.
func (r Run) row() string {
	result := "fail"
	if r.Passed {
		result = "pass"
	}
	cells := fmt.Sprintf("%s\t%s\t%d\t%s\t%d\t%s", r.Suite, r.Commit, r.Minutes, result, r.Failures, cmp.Or(r.Release, "-"))
	return fmt.Sprintf("%s\t%08x", cells, crc32.ChecksumIEEE([]byte(cells)))
}

// Read returns the runs by suite. It refuses a row that Store has not written.
func Read(path string) (map[string]Run, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(strings.TrimSpace(string(content)), "\n")
	parse := parseRow
	if lines[0] == firstHeader {
		parse = parseFirstRow
	}
	runs := map[string]Run{}
	for i, line := range lines[1:] {
		run, valid := parse(line)
		if !valid {
			return nil, fmt.Errorf("%s:%d: no run of a suite has written this row; take it back with git, and run make e2e-long SUITES=NAME", path, i+2)
		}
		if run.Minutes > 0 {
			runs[run.Suite] = run
		}
	}
	return runs, nil
}

func parseRow(line string) (r Run, valid bool) {
	var result string
	_, err := fmt.Sscan(line, &r.Suite, &r.Commit, &r.Minutes, &result, &r.Failures, &r.Release)
	r.Passed, r.Release = result == "pass", strings.TrimPrefix(r.Release, "-")
	return r, err == nil && r.row() == line
}

func parseFirstRow(line string) (r Run, valid bool) {
	cells := strings.Split(line, "\t")
	if len(cells) != 4 || cells[3] != "pass" && cells[3] != "fail" {
		return r, false
	}
	minutes, _ := strconv.Atoi(cells[2]) // "-" is 0
	r = Run{Suite: cells[0], Commit: cells[1], Minutes: minutes, Passed: cells[3] == "pass"}
	if !r.Passed {
		r.Failures = 1
	}
	return r, true
}

// Store records a run in place of the suite's last one. It sets the run's Failures and Release.
func Store(path string, run Run) error {
	runs, err := Read(path)
	if err != nil {
		return err
	}
	run.Failures, run.Release = runs[run.Suite].Failures, Release
	if !run.Passed {
		run.Failures++
	}
	runs[run.Suite] = run
	var rows []string
	for _, r := range runs {
		rows = append(rows, r.row()+"\n")
	}
	slices.Sort(rows)
	if err := os.WriteFile(path+".new", []byte(header+"\n"+strings.Join(rows, "")), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// Overdue returns the suites that fit into the minutes: first those without a pass, then those whose
// pass is the most commits behind. It leaves out those that have passed at this commit.
func Overdue(suites []string, runs map[string]Run, behind func(commit string) int, minutes int) (due []string) {
	const never = 1 << 30
	age := map[string]int{}
	for _, suite := range suites {
		if age[suite] = never; runs[suite].Passed {
			age[suite] = behind(runs[suite].Commit)
		}
	}
	for _, suite := range slices.SortedStableFunc(slices.Values(suites), func(a, b string) int { return cmp.Compare(age[b], age[a]) }) {
		takes := limit
		if r := runs[suite]; r.Passed { // a failed run may have ended early
			takes = r.Minutes
		}
		if age[suite] > 0 && takes <= minutes {
			due, minutes = append(due, suite), minutes-takes
		}
	}
	return due
}
