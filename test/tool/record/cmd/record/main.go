// Command record runs a long suite and writes its result into the record, or lists the overdue suites.
//
//	record run SUITE COMMAND...
//	record overdue MINUTES SUITE...
//	record page
//
// The last writes the manual's table of what is tested again, as each run does.
package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/test/tool/record"
)

func main() {
	err := errors.New("usage: record run SUITE COMMAND... | record overdue MINUTES SUITE... | record page")
	if args := os.Args[1:]; len(args) > 2 && args[0] == "run" {
		err = run(args[1], args[2:])
	} else if len(args) > 2 && args[0] == "overdue" {
		err = overdue(args[1], args[2:])
	} else if len(args) == 1 && args[0] == "page" {
		err = updatePage()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func git(args ...string) (string, error) {
	out, err := exec.Command("git", args...).Output()
	return strings.TrimSpace(string(out)), err
}

// run records nothing for changed files, since no commit names what ran then.
func run(suite string, argv []string) error {
	commit, unknown := git("rev-parse", "--short=8", "HEAD")
	changes, _ := git("status", "--porcelain", "--", ".", ":!"+record.File, ":!"+record.Page)
	if _, err := record.Read(record.File); err != nil { // not only after an hour
		return err
	}
	cmd, began := exec.Command(argv[0], argv[1:]...), time.Now()
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	err := cmd.Run()
	if unknown != nil || changes != "" {
		fmt.Fprintln(os.Stderr, "This run is not recorded in "+record.File+", because the files are not those of a commit.")
		return err
	}
	minutes := int(math.Ceil(time.Since(began).Minutes()))
	return errors.Join(err, record.Store(record.File, record.Run{Suite: suite, Commit: commit, Minutes: minutes, Passed: err == nil}), updatePage())
}

func updatePage() error {
	runs, err := record.Read(record.File)
	page, unread := os.ReadFile(record.Page)
	if err := errors.Join(err, unread); err != nil {
		return err
	}
	return os.WriteFile(record.Page, []byte(record.Evidence(string(page), runs)), 0o644)
}

func overdue(budget string, suites []string) error {
	minutes, err := strconv.Atoi(budget)
	if err != nil {
		return fmt.Errorf("MINUTES: %w", err)
	}
	runs, err := record.Read(record.File)
	if err != nil {
		return err
	}
	fmt.Println(strings.Join(record.Overdue(suites, runs, behind, minutes), " "))
	return nil
}

// behind counts the commits since one, without those that only record results.
func behind(commit string) int {
	out, _ := git("rev-list", "--count", commit+"..HEAD", "--", ".", ":!"+record.File, ":!"+record.Page)
	n, err := strconv.Atoi(out)
	if err != nil { // this history lacks the commit
		return math.MaxInt16
	}
	return n
}
