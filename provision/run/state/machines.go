package state

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"time"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/run/applied"
)

// Maintenance lists the hosts that are out of service.
type Maintenance struct {
	Serial int       `json:"serial"`
	Hosts  []Absence `json:"hosts"`
}

// Absence says who has taken a host out of service.
type Absence struct {
	Host   string    `json:"host"`
	By     string    `json:"by"`
	At     time.Time `json:"at"`
	Reason string    `json:"reason,omitempty"`
	// Off means that the host was off already. It has no mark then, and nothing holds it when it boots.
	Off bool `json:"off,omitempty"`
	// Runs is set if the host answers and is not stopped: one of the two commands was interrupted.
	Runs bool `json:"-"`
}

func (a Absence) String() string {
	text := fmt.Sprintf("%s was taken out of service at %s by %s", a.Host, a.At.UTC().Format(time.DateTime+"Z"), a.By)
	if a.Reason != "" {
		text += fmt.Sprintf(" (%q)", a.Reason)
	}
	switch {
	case a.Runs && a.Off:
		text += ", and is on again"
	case a.Runs:
		text += ", but it is NOT stopped"
	}
	return text
}

// Command returns the host to service.
func (a Absence) Command() advice.Command {
	return advice.New("ha-install maintenance end INVENTORY %s", a.Host)
}

// decodeMaintenance counts a damaged copy, or one without a serial, as missing.
func decodeMaintenance(content []byte) (*Maintenance, error) {
	if m, err := strictJSON[Maintenance](content); err == nil && m.Serial > 0 {
		return m, nil
	}
	return nil, nil
}

// Shutdown says who has shut the cluster down.
type Shutdown struct {
	applied.Run
	// Serial counts the cluster's shutdowns. It is 0 in the record of an earlier release.
	Serial int `json:"serial,omitempty"`
}

// After reports whether r is the later of two shutdowns. Only a record without a serial is judged by the clock.
func (r *Shutdown) After(other *Shutdown) bool {
	if r.Serial == 0 || other.Serial == 0 {
		return r.At.After(other.At)
	}
	return r.Serial > other.Serial
}

// Reboot is a run of `ha-install reboot`.
type Reboot struct {
	Named []string     `json:"named"` // the hosts of the command, sorted
	Turns []RebootTurn `json:"turns"` // in order
}

// RebootTurn is one host's part of a Reboot.
type RebootTurn struct {
	Host     string `json:"host"`
	Boot     string `json:"boot"` // the host's boot ID when the run began, or before its updates
	Finished bool   `json:"finished,omitempty"`
	Updated  bool   `json:"updated,omitempty"` // it was finished with --os-upgrade
	Script   string `json:"script,omitempty"`  // the SHA-256 of the --script that has succeeded there
}

// decodeReboot returns a value also with an error, because a damaged copy still shows an unfinished run.
func decodeReboot(content []byte) (*Reboot, error) {
	r := &Reboot{}
	return r, json.Unmarshal(content, r)
}

// AddressChange has the hosts' old addresses. A host's files change one by one, so they alone do not say
// for long which address it had.
type AddressChange struct {
	Former map[string][]netip.Addr `json:"former"` // by host
}
