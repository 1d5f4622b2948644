package restore

import (
	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// Options say what a cluster is restored from.
type Options struct {
	// From is the directory of a backup on this machine, or the name or masters:// URL of one on the masters.
	From string
	// Fetch, if not nil, brings the backup of such a name or URL to this machine, and returns its directory.
	// It is called if the backup cannot be restored from where it lies.
	Fetch func() (string, error)
	// Expected holds further checks of the backup, such as identities that open its keys.
	Expected backup.Expected
	// Openers decrypt the backup's keys, which bare hosts need.
	Openers []age.Identity
	// Again repeats the restore of a backup that is already restored.
	Again bool
	// PlanOnly means that no run follows the plan, so the plan may take its time although the API is down.
	PlanOnly bool
	// Backup says where the current data is backed up first.
	Backup snapshot.Options
}
