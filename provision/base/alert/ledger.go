package alert

import (
	"maps"
	"slices"
	"time"
)

// Memory is how long a ledger keeps an alert that has ended. An older copy of the ledger could revive it, and must be dropped.
const Memory = 7 * 24 * time.Hour

// Ledger has the alerts by their keys, and who knows of them.
type Ledger map[string]Entry

// Entry is the last beginning or end of an alert.
type Entry struct {
	Notice
	// Serial counts the beginnings and ends. It orders two copies, whatever their machines' clocks say.
	Serial int `json:"serial"`
	// Told has the receivers at that moment, and says whether each has had the message.
	Told map[string]bool `json:"told,omitempty"`
}

func (l Ledger) firing(key string) bool {
	e, known := l[key]
	return known && e.Firing()
}

// Record enters what a Tracker has decided.
func (l Ledger) Record(changes []Notice, receivers []string) {
	for _, n := range changes {
		e := Entry{Notice: n, Serial: l[n.Key()].Serial + 1, Told: map[string]bool{}}
		for _, name := range receivers {
			e.Told[name] = false
		}
		l[n.Key()] = e
	}
}

// Due returns what a receiver has yet to be told. A new one gets the alerts that fire, but not the end of earlier ones.
func (l Ledger) Due(receiver string) []Notice {
	return l.where(func(e Entry) bool {
		told, wasThere := e.Told[receiver]
		return !told && (wasThere || e.Firing())
	})
}

// Firing returns the alerts that have not ended.
func (l Ledger) Firing() []Notice { return l.where(Entry.Firing) }

func (l Ledger) where(wanted func(Entry) bool) (found []Notice) {
	for _, key := range slices.Sorted(maps.Keys(l)) {
		if wanted(l[key]) {
			found = append(found, l[key].Notice)
		}
	}
	return found
}

// MarkTold notes that a receiver has accepted the notices.
func (l Ledger) MarkTold(receiver string, notices []Notice) {
	for _, n := range notices {
		l.mergeTold(n.Key(), map[string]bool{receiver: true})
	}
}

// Merge adds what another copy knows. If both have raised the same alert by themselves, the other's wording stays.
func (l Ledger) Merge(other Ledger) {
	for key, e := range other {
		own := l[key]
		if e.Serial >= own.Serial {
			l[key] = e
		}
		if e.Serial == own.Serial {
			l.mergeTold(key, own.Told)
		}
	}
}

// mergeTold makes a new map, because copies of the ledger may share the old one.
func (l Ledger) mergeTold(key string, more map[string]bool) {
	e, told := l[key], map[string]bool{}
	maps.Copy(told, e.Told)
	for name, is := range more {
		told[name] = told[name] || is
	}
	e.Told = told
	l[key] = e
}

// Prune forgets the alerts that have ended longer ago than Memory.
func (l Ledger) Prune(now time.Time) {
	maps.DeleteFunc(l, func(_ string, e Entry) bool { return !e.Firing() && now.Sub(e.Ended) > Memory })
}
