// Package record keeps the last result of each long suite, and says which are most overdue.
package record

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// File is the record's path in a checkout.
const File = "test/e2e/record.tsv"

const header = "suite\tcommit\tminutes\tresult"

// limit is how many minutes a suite may take. It stands in for a duration that was not recorded.
const limit = 60

// Run is the last run of a suite.
type Run struct {
	Suite, Commit string
	Minutes       int // 0 if it was not recorded
	Passed        bool
}

// Read returns the runs by suite.
func Read(path string) (map[string]Run, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	runs := map[string]Run{}
	for i, line := range strings.Split(strings.TrimSpace(string(content)), "\n")[1:] {
		cells := strings.Split(line, "\t")
		if len(cells) != 4 || cells[3] != "pass" && cells[3] != "fail" {
			return nil, fmt.Errorf("%s:%d: want %q, with the result pass or fail", path, i+2, header)
		}
		minutes, _ := strconv.Atoi(cells[2]) // "-" is 0
		runs[cells[0]] = Run{cells[0], cells[1], minutes, cells[3] == "pass"}
	}
	return runs, nil
}

// Store replaces the row of a suite.
func Store(path string, run Run) error {
	runs, err := Read(path)
	if err != nil {
		return err
	}
	runs[run.Suite] = run
	var rows []string
	for _, r := range runs {
		minutes, result := "-", "fail"
		if r.Minutes > 0 {
			minutes = strconv.Itoa(r.Minutes)
		}
		if r.Passed {
			result = "pass"
		}
		rows = append(rows, strings.Join([]string{r.Suite, r.Commit, minutes, result}, "\t")+"\n")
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
			takes = cmp.Or(r.Minutes, limit)
		}
		if age[suite] > 0 && takes <= minutes {
			due, minutes = append(due, suite), minutes-takes
		}
	}
	return due
}
