package drill

import (
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/templates/timing"
)

// Thresholds are the limits for passing a scenario. Losing an acknowledged write always fails.
type Thresholds struct {
	WriteGap     units.Seconds `json:"writeGapSeconds"`  // the longest time without an acknowledged write
	FailedWrites int           `json:"failedWrites"`     // per client; negative means unlimited
	Takeover     units.Seconds `json:"takeoverSeconds"`  // until a new leader takes over
	Recovery     units.Seconds `json:"recoverySeconds"`  // from the repair until the cluster is healthy
	Pod          units.Seconds `json:"podSeconds"`       // until a new or replacement pod runs
	WorkloadLoss int           `json:"workloadFailures"` // requests to a running pod that may fail
	// URLGap is the longest time without a good answer from one of Options.URLs; 0 means unlimited.
	URLGap units.Seconds `json:"urlGapSeconds,omitempty"`
}

// Defaults returns limits that three masters behind managed balancers meet.
// A balancer detects a silent host in 2 s, and usually an API server without etcd in 5 s.
// Scheduler and controller-manager leases expire after 15 s.
func Defaults() Thresholds {
	return Thresholds{
		WriteGap: units.Seconds(5 * time.Second), FailedWrites: -1, Takeover: units.Seconds(25 * time.Second),
		Recovery: units.Seconds(5 * time.Minute), Pod: units.Seconds(45 * time.Second),
	}
}

// Judge gives a result its verdict and reasons.
func (t Thresholds) Judge(r Result) Result {
	if r.Verdict == LeftOut {
		return r
	}
	t = t.over(r.Link)
	bad := func(format string, args ...any) { r.Reasons = append(r.Reasons, fmt.Sprintf(format, args...)) }
	for _, c := range r.Clients {
		t.client(c, bad)
	}
	for _, o := range r.Takeovers {
		switch {
		case o.To == "":
			bad("nobody took %s over from %s", o.What, o.From)
		case o.After > t.Takeover:
			bad("%s led %s after %s, %s are allowed", o.To, o.What, tenths(o.After), tenths(t.Takeover))
		}
	}
	if r.Recovered > t.Recovery {
		bad("the cluster recovered %s after the repair, %s are allowed", tenths(r.Recovered), tenths(t.Recovery))
	}
	if w := r.Workload; w != nil {
		t.workload(*w, bad)
	}
	for _, l := range r.Lookups {
		switch {
		case l.Total == 0:
			bad("no lookup was counted on %s", l.Node)
		case l.Failed > 0:
			bad("%d of %d lookups on %s failed; the last one: %s", l.Failed, l.Total, l.Node, l.LastFailure)
		}
	}
	for _, f := range r.URLs {
		if allowed := t.URLGap + timing.HandshakeTrips*r.Link; t.URLGap > 0 && f.Gap > allowed {
			bad("no answer from %s for %s, %s are allowed", f.URL, tenths(f.Gap), tenths(allowed))
		}
	}
	r.Verdict = Pass
	if len(r.Reasons) > 0 {
		r.Verdict = Fail
	}
	return r
}

// over adds the round trips that each measured time includes.
func (t Thresholds) over(link units.Seconds) Thresholds {
	t.WriteGap += timing.HandshakeTrips * link // a client has to connect again
	t.Takeover += timing.ReadTrips * link      // starting the failure, and asking who leads
	t.Pod += timing.ReadTrips * link
	t.Recovery += timing.StepTrips * link
	return t
}

func (t Thresholds) client(c Client, bad func(string, ...any)) {
	if c.Lost > 0 {
		bad("%d ACKNOWLEDGED WRITES LOST (client with %s)", c.Lost, c.Kind)
	}
	if !c.Verified {
		bad("the writes of the client with %s could not be read back", c.Kind)
	}
	if c.Stale > 0 {
		bad("%d reads did not find an acknowledged write (client with %s)", c.Stale, c.Kind)
	}
	if c.Backwards > 0 {
		bad("the API went back in time at %d writes (client with %s)", c.Backwards, c.Kind)
	}
	if c.WriteGap > t.WriteGap {
		bad("no write for %s, %s are allowed (client with %s)", tenths(c.WriteGap), tenths(t.WriteGap), c.Kind)
	}
	if t.FailedWrites >= 0 && c.FailedWrites > t.FailedWrites {
		bad("%d writes failed, %d are allowed (client with %s)", c.FailedWrites, t.FailedWrites, c.Kind)
	}
}

func (t Thresholds) workload(w Workload, bad func(string, ...any)) {
	if w.Failed > t.WorkloadLoss {
		bad("%d of %d requests to a running pod failed, %d are allowed; the last one: %s", w.Failed, w.Requests, t.WorkloadLoss, w.LastFailure)
	}
	pod := func(what string, took *units.Seconds) {
		switch {
		case took == nil:
			bad("%s did not run", what)
		case *took > t.Pod:
			bad("%s ran after %s, %s are allowed", what, tenths(*took), tenths(t.Pod))
		}
	}
	pod("a new pod", w.Scheduled)
	pod("a replacement pod", w.Replaced)
	if w.Worker != nil {
		judgeWorker(*w.Worker, bad)
	}
}

// Conclude sets the report's verdict to the worst of its scenarios. A report does
// not pass unless a scenario ran.
func (r *Report) Conclude() {
	r.Verdict = LeftOut
	for _, s := range r.Scenarios {
		if s.Verdict == Fail {
			r.Verdict = Fail
			return
		}
		if s.Verdict == Pass {
			r.Verdict = Pass
		}
	}
	if r.Error != "" {
		r.Verdict = Fail
	}
}

func tenths(s units.Seconds) string { return s.Duration().Round(100 * time.Millisecond).String() }
