//go:build e2e

package e2e

import (
	"flag"
	"os"
	"slices"
	"testing"
	"time"
)

var slow = flag.Bool("slow", false, "treat the machine as a slow one; a whole run finds that out itself")

const (
	// slowApply is the time of an apply with nothing to do above which a machine
	// is slow. It takes 6 s where the suite takes 40 minutes.
	slowApply = 13 * time.Second
	// slowWriteRate replaces 20 writes a second, which overload such a machine.
	slowWriteRate = 4
)

// heavyParts would take a slow machine past the 90 minutes of CI. reset needs the grown cluster.
var heavyParts = []string{
	"status",
	"fault 34: all masters lose their power at once",
	"fault 10: two data directories are emptied",
	"grow through faults",
	"reset",
	"reset hosts are as simulated",
	"fault 3: installer killed along the way",
}

// unlessTooSlow skips a heavy part, visibly, and only in CI on a slow machine.
func unlessTooSlow(name string, run func(*testing.T)) func(*testing.T) {
	if *slow && !*long && os.Getenv("CI") != "" && slices.Contains(heavyParts, name) {
		return func(t *testing.T) {
			t.Skip("NOT RUN: this machine is too slow for CI's time; make e2e without $CI runs it")
		}
	}
	return run
}
