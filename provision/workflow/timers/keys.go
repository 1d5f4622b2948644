package timers

import (
	"context"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/system"
)

// seal returns the recipients of all that this master encrypts: the cluster's identity, and those of the inventory.
func (t ScheduledRun) seal(ctx context.Context) (backup.Seal, error) {
	seal, err := backup.SealFor(t.Config.Recipients, "", "")
	if err != nil {
		return seal, err
	}
	file, err := system.ReadOptional(ctx, t.master(), backup.IdentityPath)
	return seal.With(backup.ParseIdentity(file).Hide()), err
}
