package snapshot

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/internal/changelog"
)

// logHistory is what the names of files and the manifests say about one history.
type logHistory struct {
	name       changelog.History
	start, end time.Time
	logged     bool // it has files, and not only backups
}

// histories returns the one that ends last first.
func (l *Log) histories() (all []logHistory) {
	note := func(name changelog.History, t time.Time, logged bool) {
		i := slices.IndexFunc(all, func(h logHistory) bool { return h.name == name })
		if i < 0 {
			i, all = len(all), append(all, logHistory{name: name, start: t, end: t})
		}
		h := &all[i]
		h.logged = h.logged || logged
		if t.Before(h.start) {
			h.start = t
		}
		if t.After(h.end) {
			h.end = t
		}
	}
	for _, f := range l.archive.Files() {
		note(f.History, f.Time, true)
	}
	for _, b := range l.bases {
		note(changelog.HistoryOf(b.Manifest), b.Manifest.Time, false)
	}
	slices.SortStableFunc(all, func(a, b logHistory) int { return b.end.Compare(a.end) })
	return all
}

// eligible returns the histories in which a moment may lie. A named backup chooses its own.
func (l *Log) eligible() []logHistory {
	return slices.DeleteFunc(l.histories(), func(h logHistory) bool { return l.options.From != "" && len(l.basesOf(h.name)) == 0 })
}

// handoverSlack is how long a cluster may seem to outlive the start of its successor, by different clocks.
const handoverSlack = time.Minute

// newestHistory returns the history with the newest change.
func (l *Log) newestHistory() (logHistory, error) {
	all := l.eligible()
	if !slices.ContainsFunc(all, func(h logHistory) bool { return h.logged }) {
		return logHistory{}, ErrNoLog
	}
	newest := all[0]
	h, err := l.oneOf(slices.DeleteFunc(all, func(h logHistory) bool { return h != newest && !h.end.After(newest.start.Add(handoverSlack)) }))
	if other := l.histories()[0]; err == nil && other != h {
		l.options.Tell("warning: another history has newer changes, which are left out: " + l.describe(other))
	}
	return h, err
}

// oneOf chooses among histories that all have the moment, as two clusters with one name and one destination do.
// Only the masters of the inventory can tell which is meant.
func (l *Log) oneOf(all []logHistory) (logHistory, error) {
	oneCluster := func(some []logHistory) bool {
		return len(some) > 0 && !slices.ContainsFunc(some, func(h logHistory) bool { return h.name.ClusterID() != some[0].name.ClusterID() })
	}
	if oneCluster(all) {
		return all[0], nil
	}
	if ours := slices.DeleteFunc(slices.Clone(all), func(h logHistory) bool { return !slices.Contains(l.running, h.name) }); oneCluster(ours) {
		l.options.Tell("warning: several clusters of this name have recorded that moment; took the one on these masters: " + l.describe(ours[0]))
		return ours[0], nil
	}
	return logHistory{}, &failure.ConflictError{
		What: "several histories of " + l.cluster + " have that moment", Why: l.describeAll(all),
		Run: "the same command with --from, and a backup of the history that you mean",
	}
}

func (l *Log) describe(h logHistory) string {
	text := fmt.Sprintf("etcd cluster %s, from %s to %s", h.name.ClusterID(), stamp(h.start), stamp(h.end))
	bases := l.basesOf(h.name)
	switch {
	case len(bases) == 0 && l.options.From != "":
		return text
	case len(bases) == 0:
		return text + ", without an intact backup"
	case !h.logged:
		text += ", without a log"
	}
	return text + "; its newest backup is " + backup.Name(bases[0].Manifest.Time)
}

func (l *Log) describeAll(all []logHistory) string {
	var lines []string
	for _, h := range all {
		lines = append(lines, l.describe(h))
	}
	return "the backups and the log have:\n  " + strings.Join(lines, "\n  ")
}

// nearest says where the log of any history stops before a time, and where it goes on.
func (l *Log) nearest(t time.Time) string {
	var before, after *changelog.File
	for _, f := range l.archive.Files() {
		switch {
		case !f.Time.After(t) && (before == nil || f.Time.After(before.Time)):
			before = &f
		case f.Time.After(t) && (after == nil || f.Time.Before(after.Time)):
			after = &f
		}
	}
	switch {
	case before == nil && after == nil:
		return "the log has no intact file"
	case before == nil:
		return "the log begins later; its first file ends at " + stamp(after.Time)
	case after == nil:
		return fmt.Sprintf("the log ends at %s, with revision %d", stamp(before.Time), before.Last)
	}
	return fmt.Sprintf("the log has a gap: it stops at %s with revision %d, and goes on with revision %d", stamp(before.Time), before.Last, after.First)
}
