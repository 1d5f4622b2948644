package main

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
)

func TestTheLogsTableCountsOnlyWritesWithinAWindow(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	cost := logCost{
		windows: []window{{from: at(0), to: at(10)}, {from: at(12), to: at(22), logged: true, used: 150 * time.Millisecond}},
		writes: []probe.Sample{
			{At: at(1), Took: 10 * time.Millisecond},
			{At: at(11), Took: time.Second},
			{At: at(13), Took: 11 * time.Millisecond},
			{At: at(14), Took: time.Second, Read: true},
		},
		full: 20 * time.Second, fromLog: 25 * time.Second,
	}
	var out strings.Builder
	if err := cost.table(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"99 of 1 and 1 writes | 10ms | 11ms | 1.10 |", "| 1.50 % |", "| 1.25 |"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, &out)
		}
	}
}
