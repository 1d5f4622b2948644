package tables

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/test/helper/golden"
)

// drilled is a report with one scenario of each verdict.
func drilled() drill.Report {
	seconds := func(n float64) units.Seconds { return units.Seconds(n * float64(time.Second)) }
	began := time.Date(2026, 11, 22, 21, 36, 0, 0, time.UTC)
	client := func(kind string, failed int, gap float64) drill.Client {
		c := drill.Client{Kind: kind, Writes: 612, FailedWrites: failed, WriteGap: seconds(gap), WriteGapAt: seconds(0.1), Reads: 640, FailedReads: failed / 2, Verified: true}
		for i := -8; i < 120; i++ {
			b := drill.Bucket{At: units.Seconds(time.Duration(i) * drill.BucketWidth), Requests: 10, Slowest: seconds(0.02 + 0.001*float64(i%7))}
			if i >= 0 && i < failed {
				b.Failed, b.Slowest = 2, seconds(1)
			}
			c.Timeline = append(c.Timeline, b)
		}
		return c
	}
	s, _ := drill.Select([]string{"etcd", "master", "balancer"})
	result := func(i int, r drill.Result) drill.Result {
		r.Scenario, r.Fails, r.Mitigates, r.Failed = s[i].Name, s[i].Fails, s[i].Mitigates, began.Add(10*time.Second)
		return r
	}
	r := drill.Report{Schema: drill.Schema, Cluster: "prod", Began: began, Ended: began.Add(151 * time.Second), Thresholds: drill.Defaults(), Scenarios: []drill.Result{
		result(0, drill.Result{
			Verdict: drill.Pass, Host: "cp-2", Why: "it leads etcd", Down: seconds(15.1), Moved: seconds(2.04), Recovered: seconds(19.2),
			Takeovers: []drill.Takeover{{What: drill.Etcd, From: "cp-2", To: "cp-1", After: seconds(1.14)}},
			Clients:   []drill.Client{client("new connections", 4, 2.04), client("a long-lived client", 3, 1.87)},
		}),
		result(1, drill.Result{
			Verdict: drill.Fail, Reasons: []string{"no write for 6.1s, 5s are allowed (client with a long-lived client)", "nobody took kube-scheduler over from cp-1"},
			Host: "cp-1", Why: "it leads etcd", Down: seconds(60.2), Moved: seconds(6.2), Recovered: seconds(48),
			Takeovers: []drill.Takeover{{What: drill.Etcd, From: "cp-1", To: "cp-3", After: seconds(1.61)}, {What: drill.Scheduler, From: "cp-1"}},
			Clients:   []drill.Client{client("new connections", 5, 2.3), client("a long-lived client", 9, 6.1)},
		}),
		result(2, drill.Result{Verdict: drill.LeftOut, Reasons: []string{"no balancer of ours is in the inventory"}}),
	}}
	pod, replaced := seconds(1.6), seconds(17.1)
	r.Scenarios[0].Workload = &drill.Workload{Requests: 412, Scheduled: &pod, Replaced: &replaced}
	r.Scenarios[1].Workload = &drill.Workload{Requests: 702, Failed: 2, Late: 1, Slowest: replaced, Replaced: &replaced}
	r.Scenarios[1].Lookups = []drill.Lookups{{Node: "cp-3", From: drill.FromPod, Total: 400}, {Node: "w-1", From: drill.FromHost, Total: 90, Failed: 31, Slowest: pod}}
	r.Scenarios[1].URLs = []drill.Fetches{{URL: "https://shop.example.com/health", Requests: 290, Failed: 8, Gap: pod, LastFailure: "503"}}
	r.Conclude()
	return r
}

func TestDrillTable(t *testing.T) {
	var out bytes.Buffer
	if err := renderDrill(&out, drilled()); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "drill.txt", out.Bytes())
}

func TestDrillPage(t *testing.T) {
	var out bytes.Buffer
	if err := DrillPage(&out, drilled(), "development"); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "drill.html", out.Bytes())
	for _, want := range []string{"<polyline", "etcd: cp-3", "2 of 10 requests failed", "left-out"} {
		if !bytes.Contains(out.Bytes(), []byte(want)) {
			t.Errorf("the page has no %q", want)
		}
	}
	if n := bytes.Count(out.Bytes(), []byte("<svg")); n != 2 {
		t.Errorf("%d charts, want one for each scenario that ran", n)
	}
}

func TestDrillJSON(t *testing.T) {
	var out bytes.Buffer
	if err := ShowDrill(&out, drilled(), "json"); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "drill.json", out.Bytes())
	var back drill.Report
	if err := json.Unmarshal(out.Bytes(), &back); err != nil {
		t.Fatal(err)
	}
	if back.Schema != 1 || back.Verdict != drill.Fail || len(back.Scenarios) != 3 || back.Scenarios[1].WriteGap().Duration() != 6100*time.Millisecond {
		t.Errorf("%+v", back)
	}
}

// The controller manager's lease moves about two thirds into its scenario, and its name is long.
func TestALongLabelTurnsBeforeItLeavesTheChart(t *testing.T) {
	s := drilled().Scenarios[0]
	s.Takeovers = []drill.Takeover{{What: drill.ControllerManager, From: "cp-2", To: "master-rack-1", After: s.Down}}
	for after := time.Duration(0); after < 30*time.Second; after += time.Second {
		s.Takeovers[0].After = units.Seconds(after)
		for _, m := range chartOf(s).Marks {
			if !m.Late && m.X+m.labelWidth() > chartWidth || m.Late && m.X < m.labelWidth() {
				t.Errorf("after %s, the label %q at %.0f leaves the chart", after, m.Text, m.X)
			}
		}
	}
}
