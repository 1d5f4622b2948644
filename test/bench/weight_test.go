package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab/weight"
)

func TestWeightTable(t *testing.T) {
	const s = time.Second
	then := weighed{
		size: 100e6, empty: idleTimes{2 * s, 4 * s}, full: idleTimes{2 * s, 6 * s}, replace: 200 * s, replaceFailure: errors.New("exit status 1"),
		restore: weight.Outage{Crossed: 400e6}, recover: weight.Outage{Lasted: 240 * s, Crossed: 200e6},
	}
	now := weighed{
		size: 200e6, empty: idleTimes{2 * s, 4 * s}, full: idleTimes{2 * s, 5 * s}, replace: 385 * s, emptyReplace: 40 * s,
		restore: weight.Outage{Crossed: 40e6}, restoreOnMaster: weight.Outage{Crossed: 2e6}, recover: weight.Outage{Lasted: 30 * s},
	}
	var table strings.Builder
	if err := weightTable(&table, then, now, 20*s); err != nil {
		t.Fatal(err)
	}
	for _, cells := range []string{
		"(40.0 s) | fails after 200.0 s | 1.10 (385.0 s) |", "back | 2.00 | 0.00 |", "(20.0 s) | 12.00 (240.0 s) | 1.50 (30.0 s) |",
		"back | 4.00 | 0.20 |", "master | | 0.01 |", "| 1.00 (2.0 s) | 1.00 (2.0 s) |", "| 1.50 (6.0 s) | 1.25 (5.0 s) |",
	} {
		if !strings.Contains(table.String(), cells) {
			t.Errorf("no %q in\n%s", cells, table.String())
		}
	}
}
