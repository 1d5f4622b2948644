package main

import (
	"strings"
	"testing"
	"time"
)

func TestOutageTable(t *testing.T) {
	then := outageTimes{worker: workerLoss{service: 50 * time.Second}, restore: distances{50 * time.Second, 200 * time.Second}}
	now := outageTimes{worker: workerLoss{service: 25 * time.Second}, restore: distances{40 * time.Second, 100 * time.Second}}
	var got strings.Builder
	if err := outageTable(&got, then, now); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| a dead node leaves the Services | 50.0 s | 25.0 s | 0.50 |",
		"| `restore` in all, from 300ms away | 200.0 s | 100.0 s | 0.50 |",
		"| `restore`, round trips in a row | 500 | 200 | 0.40 |",
	} {
		if !strings.Contains(got.String(), want) {
			t.Errorf("the table lacks %q:\n%s", want, got.String())
		}
	}
}
