package snapshot

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/base/failure"
)

// point is a revision, with the backup and the changes that lead to it.
type point struct {
	base     *logBase
	chain    changelog.Chain
	revision int64
}

// BackupAt returns a backup that holds the state of a moment. Unless a full backup does, it derives one, in the
// cluster's subdirectory of directory. It returns a *failure.ConflictError rather than pass a gap.
func (l *Log) BackupAt(ctx context.Context, at Moment, directory string) (backup.Entry, error) {
	if err := l.requireOneMeaning(at); err != nil {
		return backup.Entry{}, err
	}
	var p point
	var err error
	switch {
	case at.Latest:
		if p, err = l.latest(ctx); err == nil && p.chain.Beyond != nil {
			err = &failure.ConflictError{
				What: "the log's newest changes cannot be reached", Why: p.gap(),
				Run: fmt.Sprintf("the same command with --at %d, which is the last revision before the gap", p.revision),
			}
		}
	case at.Revision > 0:
		p, err = l.atRevision(ctx, at.Revision)
	default:
		p, err = l.atTime(ctx, at.Time)
	}
	if err != nil {
		return backup.Entry{}, err
	}
	return l.derive(ctx, p, at.Text, directory)
}

// Salvage is BackupAt for the newest state that can be reached. It stops at a gap, and warns of it.
func (l *Log) Salvage(ctx context.Context, directory string) (backup.Entry, error) {
	p, err := l.latest(ctx)
	if err != nil {
		return backup.Entry{}, err
	}
	return l.salvage(ctx, p, directory)
}

// Take is Salvage for the history of an offer. Files may hold less than their names promise, and then so does the result.
func (l *Log) Take(ctx context.Context, o Offer, directory string) (backup.Entry, error) {
	p, err := l.latestOf(ctx, o.History())
	if err != nil {
		return backup.Entry{}, err
	}
	return l.salvage(ctx, p, directory)
}

func (l *Log) salvage(ctx context.Context, p point, directory string) (backup.Entry, error) {
	if p.chain.Beyond != nil {
		l.options.Tell("warning: " + p.gap())
	}
	return l.derive(ctx, p, "", directory)
}

func (p point) gap() string {
	return fmt.Sprintf("revision %d is missing, damaged or of another history, although the log goes on to revision %d at %s",
		p.chain.Last+1, p.chain.Beyond.Last, stamp(p.chain.Beyond.Time))
}

func (l *Log) latest(ctx context.Context) (point, error) {
	h, err := l.newestHistory()
	if err != nil {
		return point{}, err
	}
	if !h.logged {
		l.options.Tell("warning: the newest history has only backups: " + l.describe(h))
	}
	p, err := l.latestOf(ctx, h.name)
	if err != nil && l.isBarred(h) { // only its snapshot has shown that
		return l.latest(ctx)
	}
	return p, err
}

// latestOf asks the judge again each time that a backup turns out to be bad.
func (l *Log) latestOf(ctx context.Context, h changelog.History) (point, error) {
	for {
		_, b := l.newestSpan(h)
		if b == nil {
			return point{}, l.noBase(h)
		}
		whole, err := l.fetch(ctx, b)
		if err != nil {
			return point{}, err
		}
		if whole {
			chain, err := l.archive.Follow(ctx, b.Entry, math.MaxInt64)
			return point{b, chain, chain.Last}, err
		}
	}
}

func (l *Log) noBase(h changelog.History) error {
	return &failure.ConflictError{
		What: "no intact backup precedes the log of etcd cluster " + h.ClusterID(), Why: l.describeAll(l.histories()),
		Run: "the same command with --from, and a backup of an earlier history",
	}
}

func (l *Log) atRevision(ctx context.Context, revision int64) (point, error) {
	having := slices.DeleteFunc(l.eligible(), func(h logHistory) bool { return len(l.leadingTo(h.name, revision, time.Time{})) == 0 })
	if len(having) == 0 {
		return point{}, l.unreachable(revision)
	}
	h, err := l.oneOf(having)
	if err != nil {
		return point{}, err
	}
	return l.reach(ctx, h.name, revision, time.Time{})
}

func (l *Log) atTime(ctx context.Context, t time.Time) (point, error) {
	all := l.eligible()
	if !slices.ContainsFunc(all, func(h logHistory) bool { return h.logged }) {
		return point{}, ErrNoLog
	}
	var having, withoutBase []logHistory
	found := map[changelog.History]changelog.Instant{}
	for _, h := range all {
		instant, ok, err := l.archive.At(ctx, h.name, t)
		if err != nil {
			return point{}, err
		}
		if !ok {
			continue
		}
		found[h.name] = instant
		// After a rotation of the CAs, two histories have the same minutes, and perhaps only one has a backup for them.
		if len(l.leadingTo(h.name, instant.Revision, t)) > 0 {
			having = append(having, h)
		} else {
			withoutBase = append(withoutBase, h)
		}
	}
	if having = append(having, withoutBase...); len(having) == 0 {
		return point{}, &failure.ConflictError{
			What: "the log does not have " + stamp(t), Why: l.nearest(t),
			Run: "the same command with another --at, such as latest or a revision; or with --from BACKUP and without --at",
		}
	}
	h, err := l.oneOf(having)
	if err != nil {
		return point{}, err
	}
	instant := found[h.name]
	l.options.Tell(fmt.Sprintf("at %s the cluster had revision %d; the next change was recorded at %s", stamp(t), instant.Revision, stamp(instant.Next)))
	if !instant.Exact {
		l.options.Tell("warning: the masters recorded that change late, so it and some after it may be older than that time, too; they are left out")
	}
	return l.reach(ctx, h.name, instant.Revision, t)
}

// baseSlack is how much later than a moment its backup may be, because it holds the minutes before it.
const baseSlack = time.Hour

// leadingTo returns the backups from which a revision can be computed, as far as names tell. Those before it come first,
// because they have the keys of that time. t is the revision's time, if that is known.
func (l *Log) leadingTo(h changelog.History, revision int64, t time.Time) []*logBase {
	var before, after []*logBase
	for _, b := range l.basesOf(h) {
		switch held := b.Manifest.Snapshot.Contents; {
		case !t.IsZero() && b.Manifest.Time.After(t.Add(baseSlack)), revision < held.Compacted:
		case revision < held.Revision:
			after = append(after, b)
		case l.archive.Reach(b.Manifest, revision) == revision:
			before = append(before, b)
		}
	}
	return append(before, after...)
}

// reach tries the backups in turn, because names may promise what the files do not hold.
func (l *Log) reach(ctx context.Context, h changelog.History, revision int64, t time.Time) (point, error) {
	for tried := map[*logBase]bool{}; ; {
		bases := slices.DeleteFunc(l.leadingTo(h, revision, t), func(b *logBase) bool { return tried[b] })
		if len(bases) == 0 {
			return point{}, l.unreachable(revision)
		}
		b := bases[0]
		tried[b] = true
		whole, err := l.fetch(ctx, b)
		if err != nil {
			return point{}, err
		}
		if !whole {
			continue
		}
		chain, err := l.archive.Follow(ctx, b.Entry, revision)
		if err != nil || chain.Last >= revision {
			return point{b, chain, revision}, err
		}
	}
}

// unreachable explains why no backup leads to a revision.
func (l *Log) unreachable(revision int64) error {
	e := &failure.ConflictError{
		What: fmt.Sprintf("revision %d cannot be reached", revision), Why: "no intact backup is from before it",
		Run: "ha-install backup list --copies INVENTORY, which shows the backups and their revisions",
	}
	var best int64
	for _, b := range l.bases {
		if b.bad != nil || b.Manifest.Snapshot.Revision > revision {
			continue
		}
		if last := l.archive.Reach(b.Manifest, revision); last > best {
			best = last
			e.Why = fmt.Sprintf("the backup %s and the log lead only to revision %d; the next is missing, damaged or of another history", backup.Name(b.Manifest.Time), last)
			e.Run = fmt.Sprintf("the same command with --at %d, or with --from and a later backup", last)
		}
	}
	return e
}

func (l *Log) derive(ctx context.Context, p point, asked, directory string) (backup.Entry, error) {
	base := p.base.Manifest
	if p.revision == base.Snapshot.Revision {
		return p.base.Entry, nil
	}
	store := backup.In(directory, l.cluster)
	if e, ok := l.derivedBefore(ctx, store, p, asked); ok {
		return e, nil
	}
	to := backup.Target{Revision: p.revision, Later: p.chain.Records, Time: p.chain.Time, Asked: asked}
	if to.Time.IsZero() {
		earlier, err := l.archive.After(ctx, changelog.HistoryOf(base), p.revision-1, p.revision)
		if err != nil {
			return backup.Entry{}, err
		}
		to.Time = earlier.Time
	}
	then, errThen := version.ParseSemantic(base.KubernetesVersion)
	now, errNow := version.ParseSemantic(p.chain.Kubernetes)
	if errors.Join(errThen, errNow) == nil && then.LessThan(now) {
		to.KubernetesVersion = p.chain.Kubernetes
	}
	l.options.Tell(fmt.Sprintf("computing revision %d from the backup %s, which has revision %d", p.revision, backup.Name(base.Time), base.Snapshot.Revision))
	return store.Derive(ctx, p.base.Entry, to)
}

// derivedBefore finds the result of an earlier run, such as a plan.
func (l *Log) derivedBefore(ctx context.Context, store backup.Store, p point, asked string) (backup.Entry, bool) {
	all, _ := store.List() // what cannot be listed is derived again
	for _, e := range all {
		d := e.Manifest.Derived
		if d == nil || d.BaseDigest != p.base.Manifest.Digest || d.Asked != asked || e.Manifest.Snapshot.Revision != p.revision {
			continue
		}
		if r, err := backup.Verify(ctx, e.Path, l.options.Expected); err == nil && r.Whole {
			return e, true
		}
	}
	return backup.Entry{}, false
}
