// Package schedule decides which master takes a scheduled backup, and when. Masters rotate by
// period. etcd holds a record of the last backup and a lease that only one master can own.
package schedule

import (
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
)

// Facts is what a master knows when it checks whether a backup is due.
type Facts struct {
	Now   time.Time
	Every time.Duration
	// Calendar, if set, says when periods start, instead of Every.
	Calendar *inventory.Calendar
	Grace    time.Duration // how long each master waits for the previous one
	Self     string
	// Masters lists all voters, even if they are down.
	Masters []string
	Last    *BackupRecord // what etcd has on record; nil for nothing yet
	Own     []time.Time   // start times of this master's backups, newest first
	// Recorded is the start time of the last backup that this master recorded; zero if none.
	Recorded time.Time
}

// Kind is the action to take.
type Kind string

const (
	Nothing Kind = "nothing" // the period has its backup
	Wait    Kind = "wait"    // it is still another master's turn
	Make    Kind = "make"
	// Adopt records a backup that this master took but was stopped before recording.
	Adopt Kind = "adopt"
)

// Decision is an action and its reason.
type Decision struct {
	Kind   Kind
	Period time.Time // start of the current period
	Why    string
	Extra  bool // the backup to make is out of turn: its period has one already
}

// Decide returns what a master should do now. The first master rotates each period, and each
// following master waits one more Grace. The rotation only avoids contention; the lease prevents
// concurrent backups.
func Decide(f Facts) Decision {
	period, end := f.period()
	d := Decision{Period: period}
	// Ignore a record from the far future: a wrong clock must not stop all backups.
	// Each master then takes at most one backup per period.
	if l := f.Last; l != nil && !l.Period.Before(period) && !l.Period.After(end) {
		d.Kind, d.Why = Nothing, fmt.Sprintf("the period since %s has its backup, on %s", stamp(l.Period), l.Host)
		return d
	}
	for _, t := range f.Own {
		if t.Before(period) || !t.Before(end) {
			continue
		}
		// A master with a wrong clock may overwrite the record. Without Recorded, every
		// check would then reread the whole backup and record it again.
		if l := f.Last; t.Equal(f.Recorded) || l != nil && l.Host == f.Self && l.Time.Equal(t) {
			d.Kind, d.Why = Nothing, "it was made at "+stamp(t)+" and recorded"
		} else {
			d.Kind, d.Why = Adopt, "it was made at "+stamp(t)+" and is not recorded"
		}
		return d
	}
	masters := slices.Sorted(slices.Values(f.Masters))
	self := slices.Index(masters, f.Self)
	if self < 0 {
		d.Kind, d.Why = Wait, f.Self+" is not a voter"
		return d
	}
	n := int64(len(masters))
	first := f.first(period, masters)
	after := (int64(self) - first + n) % n
	if from := period.Add(time.Duration(after) * f.Grace); f.Now.Before(from) {
		d.Kind, d.Why = Wait, fmt.Sprintf("it is the turn of %s; %s would follow at %s", masters[first], f.Self, stamp(from))
		return d
	}
	d.Kind, d.Why = Make, "the period since "+stamp(period)+" has no backup yet"
	return d
}

// period returns the bounds of the current period. Intervals count from the zero time and
// calendars use UTC, so all masters agree on them.
func (f Facts) period() (start, end time.Time) {
	if f.Calendar != nil {
		return f.Calendar.Last(f.Now), f.Calendar.Next(f.Now)
	}
	start = f.Now.UTC().Truncate(f.Every)
	return start, start.Add(f.Every)
}

// first returns the index of the master that has the first turn in a period. A calendar's periods
// have no number, so the turn passes to the master after the one that took the last backup.
func (f Facts) first(period time.Time, masters []string) int64 {
	n := int64(len(masters))
	switch {
	case f.Calendar == nil:
		return period.Unix() / int64(f.Every/time.Second) % n
	case f.Last == nil:
		return 0
	}
	return int64(slices.Index(masters, f.Last.Host)+1) % n
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
