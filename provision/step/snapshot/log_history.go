package snapshot

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/base/failure"
)

// logHistory is what the names of files and the manifests say about one history.
type logHistory struct {
	name       changelog.History
	start, end time.Time
	revision   int64 // the highest
	logged     bool  // it has files, and not only backups
}

// histories returns the one that ends last first.
func (l *Log) histories() (all []logHistory) {
	note := func(name changelog.History, t time.Time, revision int64, logged bool) {
		i := slices.IndexFunc(all, func(h logHistory) bool { return h.name == name })
		if i < 0 {
			i, all = len(all), append(all, logHistory{name: name, start: t, end: t})
		}
		h := &all[i]
		h.logged, h.revision = h.logged || logged, max(h.revision, revision)
		if t.Before(h.start) {
			h.start = t
		}
		if t.After(h.end) {
			h.end = t
		}
	}
	for _, f := range l.archive.Files() {
		note(f.History, f.Time, f.Last, true)
	}
	for _, b := range l.bases {
		note(changelog.HistoryOf(b.Manifest), b.Manifest.Time, b.Manifest.Snapshot.Revision, false)
	}
	slices.SortStableFunc(all, func(a, b logHistory) int { return b.end.Compare(a.end) })
	return all
}

// sample returns the manifest of a history's newest backup. Without one, it has only the cluster ID.
func (l *Log) sample(h logHistory) (m backup.Manifest) {
	if i := slices.IndexFunc(l.bases, func(b *logBase) bool { return changelog.HistoryOf(b.Manifest) == h.name }); i >= 0 {
		return l.bases[i].Manifest
	}
	_ = m.ClusterID.UnmarshalText([]byte(h.name.ClusterID())) // a stray name is of no history that the lineage knows
	return m
}

func (l *Log) standing(h logHistory) Standing { return l.options.Lineage.Standing(l.sample(h)) }

// isBarred reports whether a history is a trial's, although none is meant. A trial may look into production's past.
func (l *Log) isBarred(h logHistory) bool {
	return l.options.From == "" && !l.options.Lineage.Trial && l.standing(h) == OtherKind
}

// eligible returns the histories in which a moment may lie. A named backup chooses its own.
func (l *Log) eligible() []logHistory {
	return slices.DeleteFunc(l.histories(), func(h logHistory) bool { return l.options.From != "" && len(l.basesOf(h.name)) == 0 || l.isBarred(h) })
}

// handoverSlack is how long a cluster may seem to outlive the start of its successor, by different clocks.
const handoverSlack = time.Minute

// newestHistory is currentHistory for callers that need a log.
func (l *Log) newestHistory() (logHistory, error) {
	if !slices.ContainsFunc(l.eligible(), func(h logHistory) bool { return h.logged }) {
		return logHistory{}, ErrNoLog
	}
	return l.currentHistory()
}

// currentHistory returns the history that the cluster runs, or ran last. At least one must be eligible.
func (l *Log) currentHistory() (logHistory, error) {
	all := l.eligible()
	newest := l.nearestKin(all)[0]
	rivals := slices.DeleteFunc(all, func(h logHistory) bool { return h != newest && !h.end.After(newest.start.Add(handoverSlack)) })
	h, err := l.oneOf(rivals)
	if other := l.histories()[0]; err == nil && other != h && (!slices.Contains(rivals, other) || oneCluster(rivals)) {
		l.options.Tell("warning: another history has newer changes, which are left out: " + l.describe(other))
	}
	return h, err
}

// nearestKin returns the histories with the best standing.
func (l *Log) nearestKin(all []logHistory) []logHistory {
	best := OtherKind
	for _, h := range all {
		best = min(best, l.standing(h))
	}
	return slices.DeleteFunc(slices.Clone(all), func(h logHistory) bool { return l.standing(h) != best })
}

func (l *Log) recordedOnMasters(all []logHistory) []logHistory {
	return slices.DeleteFunc(slices.Clone(all), func(h logHistory) bool { return !slices.Contains(l.running, h.name) })
}

// successors leaves out each history that another one has replaced on the same hosts. Both have the same minutes if old
// masters came back after a recovery, which has lifted the revisions. Spare hosts in a network of their own may have the
// same addresses, so without the masters' own logs the successor must also have outlived the other.
func (l *Log) successors(all []logHistory) []logHistory {
	return slices.DeleteFunc(slices.Clone(all), func(h logHistory) bool {
		addresses := l.sample(h).PeerAddresses()
		return slices.ContainsFunc(all, func(next logHistory) bool {
			sameMasters := slices.Contains(l.running, h.name) && slices.Contains(l.running, next.name)
			sameAddress := slices.ContainsFunc(l.sample(next).PeerAddresses(), func(a string) bool { return slices.Contains(addresses, a) })
			return next.revision > h.revision && (sameMasters || sameAddress && next.end.After(h.end.Add(handoverSlack)))
		})
	})
}

func oneCluster(all []logHistory) bool {
	return !slices.ContainsFunc(all, func(h logHistory) bool { return h.name.ClusterID() != all[0].name.ClusterID() })
}

// oneOf chooses among histories that all have the moment, as two clusters with one name and one destination do.
// It names them all, and says why it takes one.
func (l *Log) oneOf(all []logHistory) (logHistory, error) {
	left, why := all, ""
	for _, rule := range []struct {
		narrow func([]logHistory) []logHistory
		why    string
	}{
		{l.nearestKin, "it is " + l.options.Lineage.Describe(l.sample(l.nearestKin(all)[0]))},
		{l.recordedOnMasters, "only its log is on these masters"},
		{l.successors, "it has replaced the others on the same hosts"},
	} {
		if fewer := rule.narrow(left); len(fewer) > 0 && !oneCluster(left) {
			left, why = fewer, rule.why
		}
	}
	if !oneCluster(left) {
		return logHistory{}, &failure.ConflictError{
			What: "several histories of " + l.cluster + " have that moment", Why: l.describeAll(all),
			Run: "the same command with --from, and a backup of the history that you mean",
		}
	}
	h := left[0]
	if why != "" {
		took := fmt.Sprintf("took etcd cluster %s, because %s", h.name.ClusterID(), why)
		l.options.Tell("warning: several histories have that moment; " + took + "; " + l.describeAll(all))
	}
	if l.options.From == "" && why == "" && l.standing(h) >= Elsewhere {
		l.options.Tell("warning: that moment is " + l.options.Lineage.Describe(l.sample(h)) + ": " + l.describe(h))
	}
	return h, nil
}

func (l *Log) describe(h logHistory) string {
	text := fmt.Sprintf("etcd cluster %s, from %s to %s", h.name.ClusterID(), stamp(h.start), stamp(h.end))
	if l.sample(h).Snapshot.Trial {
		text += ", a trial"
	}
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
