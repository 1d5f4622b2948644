// Package audit compares a running cluster with the control plane and worker checks of the CIS
// Kubernetes Benchmark. It changes nothing. The numbers are the benchmark's; the words are ours.
package audit

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Benchmark is the edition that the checks follow.
const Benchmark = "CIS Kubernetes Benchmark 1.12"

// Result is the outcome of a check.
type Result string

// The results, from the worst.
const (
	Fail          Result = "fail"
	Unchecked     Result = "unchecked" // the host or the API did not answer
	Explained     Result = "explained" // it fails by a default of kubeadm's or ours, for a stated reason
	Review        Result = "review"    // only a person can judge it
	Pass          Result = "pass"
	NotApplicable Result = "not-applicable"
)

// Results lists them in that order.
var Results = []Result{Fail, Unchecked, Explained, Review, Pass, NotApplicable}

// Finding is the outcome that some hosts share for a check.
type Finding struct {
	ID     string   `json:"id"`
	Title  string   `json:"title"`
	Result Result   `json:"result"`
	Hosts  []string `json:"hosts"`
	Seen   string   `json:"seen,omitempty"`
	Why    string   `json:"why,omitempty"` // for Explained: the reason, and how to change it
}

// Report is one audit.
type Report struct {
	Cluster   string         `json:"cluster"`
	Benchmark string         `json:"benchmark"`
	At        time.Time      `json:"at"`
	Counts    map[Result]int `json:"counts"` // of checks, by their worst result
	Findings  []Finding      `json:"findings"`
}

// Clean reports whether every check was made, and every failure is explained.
func (r Report) Clean() bool { return r.Counts[Fail]+r.Counts[Unchecked] == 0 }

// Run reads all nodes and judges them.
func Run(ctx context.Context, s *session.Session) Report {
	r := judge(parallel.Map(s.Cluster.Nodes(), func(ih inventory.Host) facts { return gather(ctx, s, ih) }))
	r.Cluster, r.At = s.Cluster.Metadata.Name, time.Now().UTC().Truncate(time.Second)
	return r
}

func judge(all []facts) Report {
	r := Report{Benchmark: Benchmark, Counts: map[Result]int{}}
	checks := slices.Concat(fileChecks, apiServerChecks, controlPlaneChecks, kubeletChecks)
	slices.SortFunc(checks, func(a, b check) int { return slices.Compare(number(a.id), number(b.id)) })
	for _, c := range checks {
		var found []Finding
		for _, f := range all {
			if f.role != inventory.RoleControlPlane && !strings.HasPrefix(c.id, "4.") {
				continue
			}
			v := verdict{result: Unchecked, seen: f.err}
			if f.err == "" {
				v = c.test(f)
			}
			i := slices.IndexFunc(found, func(o Finding) bool { return o.Result == v.result && o.Seen == v.seen })
			if i < 0 {
				i, found = len(found), append(found, Finding{ID: c.id, Title: c.title, Result: v.result, Seen: v.seen, Why: v.why})
			}
			found[i].Hosts = append(found[i].Hosts, f.name)
		}
		slices.SortStableFunc(found, func(a, b Finding) int {
			return cmp.Compare(slices.Index(Results, a.Result), slices.Index(Results, b.Result))
		})
		r.Counts[found[0].Result]++
		r.Findings = append(r.Findings, found...)
	}
	return r
}

func number(id string) (parts []int) {
	for part := range strings.SplitSeq(id, ".") {
		n, _ := strconv.Atoi(part) // the IDs are ours
		parts = append(parts, n)
	}
	return parts
}
