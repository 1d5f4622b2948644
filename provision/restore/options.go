package restore

import (
	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/snapshot"
)

// Options say what a cluster is restored from.
type Options struct {
	From string // the directory of a backup on this machine
	// Expected holds further checks of the backup, such as identities that open its keys.
	Expected backup.Expected
	// Openers decrypt the backup's keys, which bare hosts need.
	Openers []age.Identity
	// Again repeats the restore of a backup that is already restored.
	Again bool
	// Backup says where the current data is backed up first.
	Backup snapshot.Options
}
