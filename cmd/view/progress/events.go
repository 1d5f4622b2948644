package progress

import (
	"encoding/json"
	"io"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
)

// eventSchema versions the `-o json` stream of the verbs that change hosts. Each
// line is one object: a RunHead, then phase.Events, then a RunSummary unless the run
// was killed. A schema may gain kinds and fields; existing ones keep their names and
// meanings.
const eventSchema = 1

// EventHelp is in the help of each verb that prints the stream.
const EventHelp = `-o json prints one JSON object per line, as "ha-install help events" explains.`

// EventKinds documents the stream.
const EventKinds = `-o json prints one JSON object per line. The kinds are:

  run        first: schema (1), command, cluster, version, time, hosts
  workflow   the planned phases, in stages; those of a parallel stage may overlap
  started    a phase started; has phase, and host unless it is cluster-wide
  waiting    message completes "waiting for ..."
  output     message is an output line of a long command
  progress   transfer: doneBytes, totalBytes, bytesPerSecond
  notice     message is for the operator; data has the same for programs:
             quorum and decision, or preflight, or backup
  undoing    the phase is rolling back; message is the cause
  finished   the phase changed something, and its check passed
  skipped    the phase had nothing to change, and its check passed
  failed     message is the error
  stopping   the operator requested a stop at the next safe point
  stopped    the phase stopped there; message says in which part
  summary    last: result (ok, failed, interrupted), exitCode, error, changed,
             unchanged, elapsedSeconds, phases with their times

Every object has time and kind. Phase events have elapsedSeconds since the phase
started. All durations are in seconds. A stream without a summary was cut off.
A schema may gain kinds and fields: ignore those you do not know.`

// RunHead is the first line of a run.
type RunHead struct {
	Kind       string    `json:"kind"` // "run"
	Schema     int       `json:"schema"`
	Time       time.Time `json:"time"`
	Command    string    `json:"command"` // the verb
	Cluster    string    `json:"cluster"`
	Kubernetes string    `json:"kubernetesVersion"` // from the inventory
	Version    string    `json:"version"`           // of this program
	Hosts      []runHost `json:"hosts"`
}

type runHost struct {
	Name string         `json:"name"`
	Role inventory.Role `json:"role"`
}

func headOf(command, version string, c *inventory.Cluster, now time.Time) RunHead {
	h := RunHead{
		Kind: "run", Schema: eventSchema, Time: now.UTC(), Command: command,
		Cluster: c.Metadata.Name, Kubernetes: c.Spec.Kubernetes.Version, Version: version,
	}
	for _, of := range c.Spec.Hosts {
		h.Hosts = append(h.Hosts, runHost{Name: of.Name, Role: of.Role})
	}
	return h
}

// How a run ended.
const (
	resultOK          = "ok"
	resultFailed      = "failed"
	resultInterrupted = "interrupted"
)

// RunSummary is the last line of a run.
type RunSummary struct {
	Time      time.Time      `json:"time"`
	Kind      string         `json:"kind"` // "summary"
	Result    string         `json:"result"`
	ExitCode  int            `json:"exitCode"`
	Error     string         `json:"error,omitempty"`
	Changed   int            `json:"changed"`
	Unchanged int            `json:"unchanged"`
	Elapsed   units.Seconds  `json:"elapsedSeconds"`
	Phases    []phaseSummary `json:"phases"` // in start order
}

// phaseSummary totals one phase across all hosts.
type phaseSummary struct {
	Phase   string        `json:"phase"`
	Runs    int           `json:"runs"`
	Changed int           `json:"changed"`
	Failed  int           `json:"failed,omitempty"`
	Elapsed units.Seconds `json:"elapsedSeconds"` // while it ran on at least one host
	Bytes   int64         `json:"bytes,omitempty"`

	running int
	since   time.Time
}

// summarize adds the event to the phases' times. A phase that runs twice in a
// workflow counts only while it runs.
func summarize(phases []phaseSummary, e phase.Event) []phaseSummary {
	at := -1
	for i := range phases {
		if phases[i].Phase == e.Phase {
			at = i
		}
	}
	if at < 0 {
		if e.Kind != phase.Started {
			return phases
		}
		phases = append(phases, phaseSummary{Phase: e.Phase})
		at = len(phases) - 1
	}
	p := &phases[at]
	switch e.Kind {
	case phase.Started:
		if p.running == 0 {
			p.since = e.Time
		}
		p.running++
		p.Runs++
	case phase.Finished, phase.Skipped, phase.Failed, phase.Stopped:
		if p.running--; p.running == 0 {
			p.Elapsed += units.Seconds(e.Time.Sub(p.since))
		}
		switch e.Kind {
		case phase.Finished:
			p.Changed++
		case phase.Failed:
			p.Failed++
		}
		if e.Transfer != nil {
			p.Bytes += e.Transfer.Done
		}
	}
	return phases
}

// jsonLines prints a run as JSON lines. It ignores write errors: a closed pipe must
// not abort a run.
type jsonLines struct{ enc *json.Encoder }

func newJSONLines(out io.Writer) *jsonLines { return &jsonLines{json.NewEncoder(out)} }

func (j *jsonLines) begin(h RunHead) { _ = j.enc.Encode(h) }

func (j *jsonLines) event(e phase.Event) { _ = j.enc.Encode(e) }

func (j *jsonLines) end(s RunSummary) { _ = j.enc.Encode(s) }
