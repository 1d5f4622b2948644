package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Rule is a retention policy: keep backups by count, by age, or both.
type Rule struct {
	Keep    int           // number of intact backups; 0 keeps none by count
	Younger time.Duration // 0 keeps none by age
	Daily   int           // the first backup of each day stays, so as to reach back this many days
}

// PruneDecision says whether to remove a backup, and why.
type PruneDecision struct {
	Entry
	Remove bool
	Why    string
}

// Decide applies a rule to backups sorted newest first. It calls whole, only where
// needed, to learn whether a backup is intact. A damaged backup does not count as
// kept, and is removed only if it is older than the kept ones. The newest intact
// backup is always kept. If none is intact, all are kept.
func Decide(all []Entry, cluster string, r Rule, now time.Time, whole func(Entry) bool) []PruneDecision {
	return DecideAmong(all, nil, cluster, r, now, whole)
}

// DecideAmong is Decide for the backups of some histories, which ours selects; nil selects all. The others neither
// count nor go.
func DecideAmong(all []Entry, ours func(Manifest) bool, cluster string, r Rule, now time.Time, whole func(Entry) bool) []PruneDecision {
	fates := make([]PruneDecision, len(all))
	kept, extras := 0, 0 // intact ones. Those that were taken out of turn have a count of their own.
	for i, e := range all {
		f := &fates[i]
		f.Entry = e
		age, none := now.Sub(e.Manifest.Time), kept+extras == 0
		switch {
		case e.Err != nil:
			f.Why = "its manifest is invalid: " + e.Err.Error()
		case e.Manifest.Cluster != cluster:
			f.Why = "it belongs to cluster " + e.Manifest.Cluster
		case e.renamed():
			f.Why = "it was renamed, so it stays until you delete it"
		case ours != nil && !ours(e.Manifest):
			f.Why = fmt.Sprintf("it belongs to another history; --history %s prunes that too", e.Manifest.ClusterID)
		case (none || kept < r.Keep) && (e.Incomplete != nil || !whole(e)):
			f.Why = "it is damaged, and newer than the kept backups"
		case kept < r.Keep && !e.Manifest.Extra:
			kept++
			f.Why = fmt.Sprintf("number %d of %d to keep", kept, r.Keep)
		case kept < r.Keep && extras < r.Keep:
			extras++
			f.Why = "it was taken out of turn, and is newer than the kept backups"
		case r.Younger > 0 && age < r.Younger:
			extras++
			f.Why = "it is younger than " + inDays(r.Younger)
		case r.Daily > 0 && age < time.Duration(r.Daily+1)*day && firstOfItsDay(e, all[i+1:]):
			extras++
			f.Why = "it is the first of its day"
		case none:
			extras++
			f.Why = "it is the newest intact backup"
		default:
			f.Why, f.Remove = "older than the backups to keep", true
		}
	}
	return fates
}

const day = 24 * time.Hour

// firstOfItsDay reports whether a backup is complete, and no older one of its history and its day in UTC is.
func firstOfItsDay(e Entry, older []Entry) bool {
	return e.Incomplete == nil && !slices.ContainsFunc(older, func(other Entry) bool {
		sameDay := other.Manifest.Time.Truncate(day).Equal(e.Manifest.Time.Truncate(day))
		return sameDay && other.Err == nil && other.Incomplete == nil && other.Manifest.SameHistory(e.Manifest)
	})
}

// inDays formats d as "14 days" or "36h0m0s".
func inDays(d time.Duration) string {
	if d%day == 0 {
		return fmt.Sprintf("%d days", d/day)
	}
	return d.String()
}

// PlanPrune runs Decide on the store's backups of one owner's histories. It removes nothing.
func (s Store) PlanPrune(ctx context.Context, o Owner, cluster string, r Rule, now time.Time) ([]PruneDecision, error) {
	all, err := s.List()
	if err != nil {
		return nil, err
	}
	fates := DecideAmong(all, o.Past(all), cluster, r, now, func(e Entry) bool {
		report, verifying := Verify(ctx, e.Path, Expected{Cluster: cluster})
		err = errors.Join(err, verifying)
		return report.Whole
	})
	return fates, err
}

// Remove deletes a backup. It hides the directory first, so a partial one is never
// mistaken for a backup. It deletes nothing if the directory holds foreign files.
func (s Store) Remove(e Entry) error {
	if e.Err != nil {
		return fmt.Errorf("%s: not removed: %w", e.Path, e.Err)
	}
	return s.Discard(e)
}

// Discard is Remove also for a backup whose manifest is invalid. It is for a copy that is about to be replaced.
func (s Store) Discard(e Entry) error {
	lock, err := lockDir(e.Path)
	if err != nil {
		return fmt.Errorf("%s: not removed: %w", e.Path, err)
	}
	defer lock.Close()
	if err := checkNoForeignFiles(e.Path); err != nil {
		return err
	}
	hidden := filepath.Join(s.dir, "."+filepath.Base(e.Path)+partSuffix)
	if err := os.Rename(e.Path, hidden); err != nil {
		return err
	}
	return removeBackupDir(hidden)
}
