package status

import (
	"time"

	"github.com/ha-install/ha-install/provision/status/internal/judge"
	"github.com/ha-install/ha-install/provision/units"
)

// SafeChange is the newest change that the log of changes has at one place. Only Place is set if the log is
// not there yet, or does not continue the newest backup.
type SafeChange struct {
	Place    string        `json:"place"` // "masters", or the URL of a destination
	Revision int64         `json:"revision,omitempty"`
	Time     time.Time     `json:"time,omitzero"`
	Age      units.Seconds `json:"ageSeconds"`
}

func publishSafeChange(c judge.SafeChange) SafeChange { return SafeChange(c) }
