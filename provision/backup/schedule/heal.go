package schedule

import (
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/restorable"
)

// Redundancy is how many masters must each be able to restore the cluster, so that any one may be lost.
const Redundancy = 2

// Wanted is what a master's disk must give by itself.
type Wanted struct {
	History changelog.History
	Since   time.Time // its backup is not older
	Keys    bool
	Log     bool
	// Newest is the newest file of the asking master's log, so that another master whose recorder has stopped does not count.
	Newest changelog.File
}

// recorderSlack is how far the logs of two working masters may be apart.
const recorderSlack = time.Minute

// Unmet says why a master's standing is not enough, or returns "".
func (w Wanted) Unmet(s restorable.Standing) string {
	switch {
	case s.History != w.History || s.Base.IsZero():
		return "it has no complete backup"
	case s.Base.Before(w.Since):
		return "it lacks the newest backup"
	case w.Keys && !s.Keys:
		return "its newest backup has no keys"
	case w.Log && s.Gap:
		return fmt.Sprintf("its log of changes lacks revision %d", s.Revision+1)
	case w.Log && s.Revision < w.Newest.Last && s.Time.Before(w.Newest.Time.Add(-recorderSlack)):
		return "its log of changes has stopped"
	}
	return ""
}

// MetByOthers reports whether enough other masters meet it, so that the asking one need not. A master that has just
// joined, or has been off, then forces no backup.
func (w Wanted) MetByOthers(others []restorable.Standing) bool {
	met := 0
	for _, s := range others {
		if w.Unmet(s) == "" {
			met++
		}
	}
	return met >= Redundancy
}
