package timers

import (
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

// onMastersOnly returns the copies that a trial may send. The other destinations are production's.
func onMastersOnly(all []templates.ScheduledCopy) []templates.ScheduledCopy {
	return slices.DeleteFunc(slices.Clone(all), func(to templates.ScheduledCopy) bool {
		at, err := to.Place()
		return err != nil || at.Scheme != inventory.CopyMasters
	})
}
