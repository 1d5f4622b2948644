package snapshot

import (
	"context"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// Options set where a backup is stored and who can decrypt its keys.
type Options struct {
	Directory string      // local; holds one subdirectory per cluster
	Seal      backup.Seal // who can open the keys, beside the cluster's identity
	// keysOptional omits the keys instead of failing when they cannot be read.
	keysOptional bool
	Copies       CopyOptions // where to send copies; the backup before a change goes only to those outside the cluster
	// LeaveOnMasters leaves the backup before a change on the masters, instead of fetching it at the end of the run.
	LeaveOnMasters bool
	// Room replaces the check for free space. It gets the bytes that the backup needs.
	Room func(needed int64) error
	// Prefer names the host to snapshot first, if its member is a healthy follower.
	Prefer string
	// Scheduled marks the backup as scheduled in its manifest.
	Scheduled bool
	// TakenBy and Extra go into the manifest of a scheduled backup.
	TakenBy string
	Extra   bool
	// Sure, if set, runs just before the backup is committed. An error discards the backup.
	Sure func(context.Context) error
}

// BeforeRepair makes the keys optional. Before a repair the snapshot is what matters, and
// unreadable keys must not block it.
func (o Options) BeforeRepair() Options {
	o.keysOptional = true
	return o
}

// Place returns where the backup before a change is at the end of the run, for a plan.
func (o Options) Place() string {
	if o.LeaveOnMasters {
		return onmasters.KeptDir + " on the masters"
	}
	return o.Directory
}
