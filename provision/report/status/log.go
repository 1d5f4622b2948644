package status

import (
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/report/status/judge"
)

// SafeChange is the newest change that the log of changes has at one place. Only Place is set if the log is
// not there yet, or continues no backup there.
type SafeChange struct {
	Place    string        `json:"place"` // "masters", or the URL of a destination
	Revision int64         `json:"revision,omitempty"`
	Time     time.Time     `json:"time,omitzero"`
	Age      units.Seconds `json:"ageSeconds"`
}

func publishSafeChange(c judge.SafeChange) SafeChange { return SafeChange(c) }

// Place is what one place can restore by itself, judged from the files that lie there now.
type Place struct {
	Place string `json:"place"` // "masters", or the URL of a destination
	// Backup names the backup from which the place reaches its newest moment, which Revision and Time are. All three are
	// empty if the place can restore nothing, or could not be listed.
	Backup   string    `json:"backup,omitempty"`
	Revision int64     `json:"revision,omitempty"`
	Time     time.Time `json:"time,omitzero"`
	Holders  []string  `json:"holders,omitempty"` // the masters that have that backup
	Fault    string    `json:"fault,omitempty"`   // why the place would lose more than it should
}

func publishBackups(b *judge.Backups) *ScheduledBackups {
	if b == nil {
		return nil
	}
	places := each(b.Places, func(p judge.Place) Place { return Place(p) })
	return &ScheduledBackups{Every: b.Every, Cron: b.Cron, Masters: b.Masters, Newest: b.Newest, Age: b.Age, Places: places}
}
