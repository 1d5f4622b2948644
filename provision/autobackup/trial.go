package autobackup

import (
	"encoding/json"
	"os"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/state"
	"github.com/ha-install/ha-install/templates"
)

// onMastersOnly returns the copies that a trial may send. The other destinations are production's.
func onMastersOnly(all []templates.ScheduledCopy) []templates.ScheduledCopy {
	return slices.DeleteFunc(slices.Clone(all), func(to templates.ScheduledCopy) bool {
		at, err := to.Place()
		return err != nil || at.Scheme != inventory.CopyMasters
	})
}

// restoredAsTrial reads the note of this master's last restore. A backup says itself whether it is a trial's,
// but the log of changes does not.
func restoredAsTrial(noteFile string) bool {
	data, _ := os.ReadFile(noteFile) // a note that cannot be read must not end production's copies
	var note state.RestoreNote
	return json.Unmarshal(data, &note) == nil && note.Manifest.Snapshot.Trial
}
