package autobackup

import (
	"context"

	"github.com/ha-install/ha-install/provision/backup"
)

// seal returns the recipients of all that this master encrypts.
func (t ScheduledRun) seal(context.Context) (backup.Seal, error) {
	return backup.SealFor(t.Config.Recipients, "", "")
}
