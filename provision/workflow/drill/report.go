package drill

import (
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

// Schema is the version of the JSON form of a Report. It is raised when a field
// changes its meaning or goes; new fields do not raise it.
const Schema = 1

// Verdict is the outcome of a scenario or a whole drill.
type Verdict string

// The verdicts.
const (
	Pass    Verdict = "PASS"
	Fail    Verdict = "FAIL"
	LeftOut Verdict = "LEFT OUT"
)

// Report is the result of a drill.
type Report struct {
	Schema     int        `json:"schema"`
	Cluster    string     `json:"cluster"`
	Began      time.Time  `json:"began"`
	Ended      time.Time  `json:"ended"`
	Verdict    Verdict    `json:"verdict"`
	Thresholds Thresholds `json:"thresholds"`
	Scenarios  []Result   `json:"scenarios"` // up to where the drill ended
	// Error says why the drill ended early, if it did.
	Error string `json:"error,omitempty"`
}

// Result is the result of one scenario. Durations count from the failure unless noted.
type Result struct {
	Scenario  string  `json:"scenario"`
	Fails     string  `json:"fails"`
	Mitigates string  `json:"mitigates"`
	Verdict   Verdict `json:"verdict"`
	// Reasons are why it failed or was left out, a sentence each.
	Reasons []string  `json:"reasons,omitempty"`
	Host    string    `json:"host,omitempty"`
	Hosts   []string  `json:"hosts,omitempty"` // all that failed, if the scenario is a zone's
	Why     string    `json:"why,omitempty"`   // why this host was chosen
	Failed  time.Time `json:"failed,omitzero"`
	// Down is how long the failure lasted.
	Down units.Seconds `json:"downSeconds,omitempty"`
	// Moved is the time of the last failed request before the repair. After it, all
	// clients had failed over. 0 means that none failed.
	Moved units.Seconds `json:"movedSeconds"`
	// Recovered is the time from the repair until the cluster was healthy.
	Recovered units.Seconds `json:"recoveredSeconds"`
	Takeovers []Takeover    `json:"takeovers,omitempty"`
	Clients   []Client      `json:"clients,omitempty"`
	Workload  *Workload     `json:"workload,omitempty"`
	Lookups   []Lookups     `json:"lookups,omitempty"` // on each node but the failed one
	URLs      []Fetches     `json:"urls,omitempty"`
	// Link is the round trip to the hosts, if the operator is far away. The times include it, so
	// the thresholds grow with it.
	Link units.Seconds `json:"linkRoundTripSeconds,omitempty"`
}

// Takeover is a change of leader after the failure.
type Takeover struct {
	What string `json:"what"`
	From string `json:"from"`
	To   string `json:"to,omitempty"` // "" when nobody took over before the repair
	// After is the time until the new leader was observed.
	After units.Seconds `json:"afterSeconds,omitempty"`
}

// Client holds one API client's measurements, from before the failure until recovery.
type Client struct {
	Kind         string `json:"kind"`
	Writes       int    `json:"writes"`
	FailedWrites int    `json:"failedWrites"`
	// WriteGap is the longest time without an acknowledged write.
	WriteGap    units.Seconds `json:"writeGapSeconds"`
	WriteGapAt  units.Seconds `json:"writeGapAtSeconds"` // when it began
	Reads       int           `json:"reads"`
	FailedReads int           `json:"failedReads"`
	ReadOutage  units.Seconds `json:"readOutageSeconds"` // the longest, from a failed read to the next answer
	// Lost counts acknowledged writes that are gone. Stale counts reads that missed an
	// acknowledged write. Backwards counts writes with an older revision than an
	// earlier write. Lost is valid only if Verified.
	Lost      int    `json:"lostWrites"`
	Stale     int    `json:"staleReads"`
	Backwards int    `json:"backwards"`
	Verified  bool   `json:"verified"`
	FirstErr  string `json:"firstError,omitempty"`
	// Timeline is for a chart.
	Timeline []Bucket `json:"timeline"`
}

// BucketWidth is the time span of a Bucket.
const BucketWidth = 250 * time.Millisecond

// Bucket sums up the requests that were sent within BucketWidth; buckets
// without a request are left out.
type Bucket struct {
	At       units.Seconds `json:"atSeconds"` // its beginning; before the failure it is negative
	Requests int           `json:"requests"`
	Failed   int           `json:"failed,omitempty"`
	Slowest  units.Seconds `json:"slowestSeconds"`
}

// Workload holds the measurements of pods.
type Workload struct {
	// Requests and Failed count continuous requests to a running pod.
	Requests int `json:"requests"`
	Failed   int `json:"failed"`
	// LastFailure is the error of the last failed request.
	LastFailure string `json:"lastFailure,omitempty"`
	// Late counts answers that took more than a second although the pod network
	// connected in time. Slowest is the longest of them.
	Late    int           `json:"late,omitempty"`
	Slowest units.Seconds `json:"slowestSeconds,omitempty"`
	// Scheduled is the time until a pod created right after the failure ran. Replaced is the
	// time until a Deployment replaced a deleted pod. nil means not before recovery.
	Scheduled *units.Seconds `json:"scheduledSeconds,omitempty"`
	Replaced  *units.Seconds `json:"replacedSeconds,omitempty"`
	Worker    *WorkerLoss    `json:"worker,omitempty"` // only in the scenario of that name
}

// WorkerLoss holds the times of the pods that ran on a worker that failed. nil means that it did not happen.
type WorkerLoss struct {
	// LeftService is the time until a Service no longer listed its pod there as ready.
	LeftService *units.Seconds `json:"leftServiceSeconds,omitempty"`
	// Deployment is the time until a Deployment's pod ran on another node.
	Deployment *units.Seconds `json:"deploymentSeconds,omitempty"`
	// StatefulSet is the time until a StatefulSet's pod ran again. It waits for the repair of its host.
	StatefulSet *units.Seconds `json:"statefulSetSeconds,omitempty"`
}

// Where a node's lookups come from.
const (
	FromPod  = "pod"
	FromHost = "host" // without a probe image that looks names up
)

// Lookups counts one node's lookups of a cluster name. One that takes more than a second has
// failed.
type Lookups struct {
	Node        string        `json:"node"`
	From        string        `json:"from"`
	Total       int           `json:"total"`
	Failed      int           `json:"failed"`
	Slowest     units.Seconds `json:"slowestSeconds"`
	LastFailure string        `json:"lastFailure,omitempty"`
}

// WriteGap is the longest of any client.
func (r Result) WriteGap() units.Seconds {
	var longest units.Seconds
	for _, c := range r.Clients {
		longest = max(longest, c.WriteGap)
	}
	return longest
}

// Lost counts the acknowledged writes that any client has lost.
func (r Result) Lost() int {
	n := 0
	for _, c := range r.Clients {
		n += c.Lost
	}
	return n
}

// TakenOver returns the time of the last takeover, or false if one never happened.
func (r Result) TakenOver() (units.Seconds, bool) {
	var last units.Seconds
	for _, t := range r.Takeovers {
		if t.To == "" {
			return 0, false
		}
		last = max(last, t.After)
	}
	return last, true
}
