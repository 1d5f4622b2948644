package tables

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/report/status"
)

func TestTheLargestOldDataComesFirst(t *testing.T) {
	var all []status.MovedAside
	for range mostMovedAside + 1 {
		all = append(all, status.MovedAside{Host: "w-1", Path: "/small", Bytes: 4000})
	}
	lines := movedAsideLines(append(all, status.MovedAside{Host: "cp-1", Path: "/old", Bytes: 11e8, Command: "rm -rf -- /old"}))
	want := "cp-1: 1.1 GB in /old\nto delete it, run on cp-1: rm -rf -- /old\n" + strings.Repeat("w-1: 4.0 kB in /small\n", mostMovedAside-1) +
		"and 2 more with 8.0 kB; -o json lists all"
	if got := strings.Join(lines, "\n"); got != want {
		t.Errorf("got:\n%s", got)
	}
}
