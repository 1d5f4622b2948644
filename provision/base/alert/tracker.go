package alert

import (
	"maps"
	"slices"
	"time"
)

const (
	// SilenceLimit is how long planned work can keep one fault from being told.
	SilenceLimit = 30 * time.Minute
	// settleTime is the longest that a fault must outlast planned work.
	settleTime = time.Minute
	// An alert ends when its fault has been gone for a third of its Wait, but within these bounds.
	shortestEnd, longestEnd = 30 * time.Second, 5 * time.Minute
)

// View is what one round has seen.
type View struct {
	At      time.Time
	Faults  []Alert
	Planned bool // an operation is running
	// Unjudged reports whether the round could not have seen that fault. It may be nil.
	Unjudged func(Alert) bool
}

// Tracker remembers since when each fault lasts. The zero value has seen nothing.
type Tracker struct {
	faults    map[string]sighting
	plannedAt time.Time
}

type sighting struct {
	Alert
	first, last time.Time
}

// Decide returns the alerts that have to begin or end in the ledger, which it does not change. It returns them again
// until the ledger has them, so a machine that does not send can follow along, and take over at any time.
func (t *Tracker) Decide(v View, l Ledger) (changes []Notice) {
	present := t.note(v, l)
	for _, key := range slices.Sorted(maps.Keys(t.faults)) {
		s, firing := t.faults[key], l.firing(key)
		gone := v.At.Sub(s.last)
		switch patience := s.Wait.Duration() / 3; {
		case present[key]:
			if !firing && t.isRipe(s, v) {
				changes = append(changes, Notice{Alert: s.Alert, Began: s.first})
			}
		case v.Unjudged != nil && v.Unjudged(s.Alert): // its clock stands still
			s.first, s.last = s.first.Add(gone), v.At
			t.faults[key] = s
		case !firing && gone >= min(patience, longestEnd):
			delete(t.faults, key)
		case firing && gone >= min(max(patience, shortestEnd), longestEnd):
			ended := l[key].Notice
			ended.Ended = s.last
			changes = append(changes, ended)
		}
	}
	return changes
}

// note takes an alert that another machine or an earlier process has raised as seen just now.
func (t *Tracker) note(v View, l Ledger) (present map[string]bool) {
	if t.faults == nil {
		t.faults = map[string]sighting{}
	}
	if v.Planned {
		t.plannedAt = v.At
	}
	for key, e := range l {
		if _, known := t.faults[key]; e.Firing() && !known {
			t.faults[key] = sighting{e.Alert, v.At, v.At}
		}
	}
	present = map[string]bool{}
	for _, a := range v.Faults {
		s, known := t.faults[a.Key()]
		if !known {
			s.first = v.At
		}
		s.Alert, s.last = a, v.At
		t.faults[a.Key()], present[a.Key()] = s, true
	}
	return present
}

// isRipe lets the clock run during planned work, so that a frequent apply cannot hide a fault.
func (t *Tracker) isRipe(s sighting, v View) bool {
	lasted, wait := v.At.Sub(s.first), s.Wait.Duration()
	silenced := v.Planned || v.At.Sub(t.plannedAt) < min(wait, settleTime)
	return lasted >= wait && (!silenced || lasted >= SilenceLimit && !s.OfWork)
}
