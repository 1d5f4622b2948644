package endpoint

import (
	"strings"
	"testing"
)

func TestBalancerDiagnosis(t *testing.T) {
	three := []string{"cp-1", "cp-2", "cp-3"}
	all := func(n int) map[string]int { return map[string]int{"cp-1": n, "cp-2": n, "cp-3": n} }
	const stale = `a server with a certificate of "x", issued by "old"`
	rows := []struct {
		name    string
		probes  []endpointProbe
		serving []string
		want    []string // how each sentence begins and ends, "..." between
	}{
		{"every host reaches every master", []endpointProbe{{from: "cp-1", answers: all(4)}, {from: "w-1", answers: all(4)}}, three, nil},
		{
			"only the first master serves, and all reach it",
			[]endpointProbe{{from: "cp-1", answers: map[string]int{"cp-1": 9}}, {from: "cp-2", answers: map[string]int{"cp-1": 9}}},
			three[:1], nil,
		},
		{
			"one host misses a master that others reach",
			[]endpointProbe{{from: "cp-1", answers: map[string]int{"cp-1": 2, "cp-2": 2}}, {from: "cp-2", answers: all(4)}},
			three, nil,
		},
		{
			"no host reaches a ready master",
			[]endpointProbe{{from: "cp-1", answers: map[string]int{"cp-1": 9, "cp-2": 9}}},
			three, []string{"no connection reaches cp-3...health check"},
		},
		{
			"nothing answers",
			[]endpointProbe{{from: "cp-1", failures: 3, lastFailure: "refused"}}, three[:1],
			[]string{"no host reaches an API server there (refused), though cp-1 runs...network path"},
		},
		{
			"one host cannot reach the balancer",
			[]endpointProbe{{from: "cp-1", answers: all(4)}, {from: "cp-2", failures: 3, lastFailure: "no answer in time"}},
			three[:1],
			[]string{"cp-2: 3 of 3 connections failed (no answer in time): check the network path...rules"},
		},
		{
			"a stale backend among good ones",
			[]endpointProbe{{from: "cp-1", answers: all(4), unexpected: map[string]int{stale: 4}}},
			three, []string{"from cp-1: 4 connections reach a server...old\""},
		},
		{"a backend that does not answer", []endpointProbe{
			{from: "w-1", answers: all(4), failures: 3, lastFailure: "EOF"},
			{from: "cp-1", answers: all(4), failures: 3, lastFailure: "EOF"},
		}, three,
			[]string{
				"w-1: 3 of 15 connections failed (EOF): a backend that does not answer...of each",
				"cp-1: 3 of 15 connections failed (EOF): a backend that does not answer...of each",
			}},
		{"only other hosts reach a master", []endpointProbe{
			{from: "cp-1", answers: map[string]int{"cp-2": 4, "cp-3": 4}, failures: 3, lastFailure: "no answer in time"},
			{from: "cp-2", answers: all(4)},
		}, three,
			[]string{"cp-1: 3 of 11 connections failed (no answer in time), and it never reaches itself...cannot hairpin...client's"}},
		{"the only master that serves never reaches itself", []endpointProbe{
			{from: "cp-1", failures: 3, lastFailure: "no answer in time"},
			{from: "cp-2", answers: map[string]int{"cp-1": 9}},
		}, three[:1],
			[]string{"cp-1: 3 of 3 connections failed (no answer in time), and it never reaches itself...cannot hairpin...client's"}},
		{
			"a stale backend answers every connection",
			[]endpointProbe{{from: "cp-1", unexpected: map[string]int{stale: 9}}, {from: "cp-2", unexpected: map[string]int{stale: 9}}},
			three[:1],
			[]string{"from cp-1, cp-2: 18 connections reach a server...old\"", "no connection reaches cp-1...health check"},
		},
	}
	for _, row := range rows {
		got := balancerFaults(row.probes, row.serving)
		if len(got) != len(row.want) {
			t.Errorf("%s: %q, wanted %d sentences", row.name, got, len(row.want))
			continue
		}
		for i, want := range row.want {
			for _, part := range strings.Split(want, "...") {
				if !strings.Contains(got[i], part) {
					t.Errorf("%s: %q, wanted %q", row.name, got[i], want)
				}
			}
		}
	}
}
