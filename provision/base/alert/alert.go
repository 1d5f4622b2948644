// Package alert decides when a fault is told, remembers who has been told, and posts the messages.
//
// A Tracker turns a series of views into the beginnings and ends of alerts. A Ledger holds those, and several
// machines can merge theirs in any order. A Message is what one receiver is then due. The package judges no
// cluster: workflow/watch supplies the views.
package alert

import (
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
)

// Severity says how soon a person must act.
type Severity string

// The severities.
const (
	Critical Severity = "critical"
	Warning  Severity = "warning"
	Info     Severity = "info" // only a test has it
)

// Alert is a fault, with what to do about it.
type Alert struct {
	Kind     string   `json:"kind"` // a fixed word, such as "master-down"
	Host     string   `json:"host,omitempty"`
	Part     string   `json:"part,omitempty"` // tells apart the faults of one kind on one host
	Severity Severity `json:"severity"`
	Text     string   `json:"text"`
	Command  string   `json:"command,omitempty"`
	RunOn    string   `json:"runOn,omitempty"` // the host on which root runs Command; "" for the operator's machine
	Note     string   `json:"note,omitempty"`

	// FoundOn is the master on which alone the fault can be seen, or "".
	FoundOn string `json:"foundOn,omitempty"`
	// Wait is how long the fault must last before it is told.
	Wait units.Seconds `json:"waitSeconds"`
	// OfWork marks what every operation shows while it runs. It is not told during planned work, however long that takes.
	OfWork bool `json:"ofWork,omitempty"`
}

// Key is the same for all sightings of one fault.
func (a Alert) Key() string { return strings.Join([]string{a.Kind, a.Host, a.Part}, "/") }

// Notice is an alert with its times.
type Notice struct {
	Alert
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"`
}

// Firing reports whether the fault lasts.
func (n Notice) Firing() bool { return n.Ended.IsZero() }
