package restorable

import (
	"time"

	"github.com/ha-install/ha-install/provision/backup/changelog"
)

// Standing is how far one place reaches in one history. Masters tell it to each other.
type Standing struct {
	History changelog.History `json:"history"`
	// Base is the time of the backup from which the place reaches farthest. It is zero if the place has none.
	Base time.Time `json:"base,omitzero"`
	Keys bool      `json:"keys"` // that backup has the cluster's keys
	// Revision and Time are those of the newest moment that can be restored.
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time,omitzero"`
	// Gap means that the place's log has later changes, to which nothing leads.
	Gap bool `json:"gap"`
}

// Standing judges the holdings.
func (h Holdings) Standing(history changelog.History) Standing {
	s := Standing{History: history}
	newest, found := Judge(h).Of(history).Newest()
	if !found {
		return s
	}
	base := newest.Base.Manifest
	s.Base, s.Keys, s.Revision, s.Time = base.Time, base.Keys != nil, newest.Revision, newest.Time
	_, s.Gap = h.FirstBeyond(newest)
	return s
}

// FirstBeyond returns the oldest file of the log that has changes after a span, whether the file is whole or not.
func (h Holdings) FirstBeyond(s Span) (first changelog.File, found bool) {
	for _, f := range h.Files {
		if f.Follows(s.Base.Manifest) && f.Last > s.Revision && (!found || f.Last < first.Last) {
			first, found = f, true
		}
	}
	return first, found
}
