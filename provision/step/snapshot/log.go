package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/backup/restorable"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
)

// LogOptions say where a cluster's log of changes and its full backups are, beside the masters and the inventory's copies.
type LogOptions struct {
	Directory string                 // the local backups; a full backup is downloaded into it
	Also      []inventory.BackupCopy // further locations
	// From is the directory of the only full backup to start from. If it is empty, the best one is chosen.
	From     string
	Expected backup.Expected
	// Lineage says which history is meant. OpenLog asks the masters instead.
	Lineage Lineage
	// AnswerWithin leaves out a location that is silent for that long. With 0, the location's own timeouts apply.
	AnswerWithin time.Duration
	Tell         func(string) // gets warnings and progress, each text once
}

// Log is a cluster's log of changes, merged from all locations, with the full backups that it continues.
type Log struct {
	options LogOptions
	cluster string
	cache   string
	// backupsOnly leaves the files of the log out.
	backupsOnly bool

	stores  []*openStore
	unread  []error // why locations failed
	listed  int     // the number of those that did not
	archive *changelog.Archive
	bases   []*logBase          // newest first
	invalid []backup.Entry      // the backups whose manifests cannot be read
	running []changelog.History // those that the masters have recorded
}

// logBase is a full backup at one location.
type logBase struct {
	backup.Entry // its Path is on this machine once it is whole
	at           *openStore
	report       backup.Report
	whole        bool
	bad          error // why it is left out
}

// ErrNoLog means that no location has a log of changes.
var ErrNoLog = errors.New("no log of changes was found on the masters or at the destinations of the copies; spec.backup.log turns it on")

// OpenLog lists all locations, and warns of those that fail. The caller closes the log.
func OpenLog(ctx context.Context, s *session.Session, o LogOptions) (*Log, error) {
	l, err := NewLog(s.Cluster.Metadata.Name, o)
	if err != nil {
		return nil, err
	}
	copies := slices.Concat(s.Cluster.Spec.Backup.Copies, o.Also)
	l.Add(ctx, slices.Concat([]Location{InDirectory(o.Directory, o.Directory)}, Destinations(s, copies), MasterLocations(s, copies)))
	seen, _ := s.ReadRestoreNotes(ctx) // Add has waited for the masters, and has warned of those that fail
	l.options.Lineage = ReadLineage(ctx, s, s.Cluster, seen, quorum.Verdict{})
	if err = errors.Join(l.keepOnly(o.From), ctx.Err()); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

// NewLog returns a log without any location. The caller closes it.
func NewLog(cluster string, o LogOptions) (_ *Log, err error) {
	var telling sync.Mutex
	told := map[string]bool{}
	l := &Log{options: o, cluster: cluster}
	l.options.Expected.Cluster = cluster
	l.options.Tell = func(text string) {
		telling.Lock()
		defer telling.Unlock()
		if !told[text] {
			told[text] = true
			o.Tell(text)
		}
	}
	if l.cache, err = os.MkdirTemp("", "ha-install-log-"); err != nil {
		return nil, err
	}
	l.forget()
	return l, nil
}

// forget drops all that was listed.
func (l *Log) forget() {
	l.archive = changelog.NewArchive(l.cluster, l.cache, l.options.Expected.Openers, l.options.Tell)
	l.listed, l.bases, l.invalid, l.running = 0, nil, nil, nil
}

// Close ends the connections, and removes the downloaded changes.
func (l *Log) Close() {
	for _, s := range l.stores {
		s.close()
	}
	if err := os.RemoveAll(l.cache); err != nil {
		l.options.Tell("warning: " + err.Error())
	}
}

// listing is the full backups of one location, or why it was not read.
type listing struct {
	name    string
	store   *openStore
	backups []backup.Entry
	err     error
}

// Add lists more locations at once, and warns of those that fail. Their connections end with ctx.
// Of the copies of one backup, that at the earlier location is preferred.
func (l *Log) Add(ctx context.Context, all []Location) {
	found := parallel.Map(all, func(at Location) listing {
		k := listing{name: at.Name}
		k.store, k.err = at.connect(ctx, l.cluster, l.options.AnswerWithin, func(ctx context.Context, s *openStore) (err error) {
			k.backups, err = l.list(ctx, s)
			return err
		})
		return k
	})
	for _, k := range found {
		if k.store != nil {
			l.stores = append(l.stores, k.store)
		}
		l.note(k)
	}
}

// listAgain replaces all that was listed. Call it only before anything is downloaded.
func (l *Log) listAgain(ctx context.Context) {
	l.forget()
	found := parallel.Map(l.stores, func(s *openStore) listing {
		backups, err := l.list(ctx, s)
		return listing{s.at.Name, s, backups, err}
	})
	for _, k := range found {
		l.note(k)
	}
}

func (l *Log) list(ctx context.Context, s *openStore) ([]backup.Entry, error) {
	backups, err := s.Backups(ctx, l.cluster)
	if err != nil || l.backupsOnly {
		return backups, err
	}
	return backups, l.archive.Add(ctx, changelog.Source{Name: s.at.Name, Location: s.Store})
}

func (l *Log) note(k listing) {
	if k.err != nil {
		l.unread = append(l.unread, k.err)
		l.options.Tell(fmt.Sprintf("warning: %s was not read, and may have newer changes: %v", k.name, k.err))
		return
	}
	l.listed++
	for _, e := range k.backups {
		switch {
		case e.Err != nil:
			l.invalid = append(l.invalid, e)
		case e.Manifest.Derived == nil && e.Manifest.IsOf(l.options.Expected):
			b := &logBase{Entry: e, at: k.store}
			l.bases = append(l.bases, b)
			if e.Incomplete != nil {
				l.leaveOut(b, fmt.Errorf("%s at %s is incomplete: %w", e.Name(), k.name, e.Incomplete))
			}
		}
	}
	slices.SortStableFunc(l.bases, func(a, b *logBase) int { return b.Manifest.Time.Compare(a.Manifest.Time) })
	if k.store.at.onMaster {
		l.running = append(l.running, l.archive.Histories(k.name)...)
	}
}

func (l *Log) leaveOut(b *logBase, why error) {
	b.bad = why
	l.options.Tell("warning: left out a backup: " + why.Error())
}

// keepOnly makes the backup in a directory the only base, unless from is empty.
func (l *Log) keepOnly(from string) error {
	if from == "" {
		return nil
	}
	e := backup.Read(from)
	if e.Err != nil {
		return fmt.Errorf("%s: %w", from, e.Err)
	}
	l.bases = []*logBase{{Entry: e, at: &openStore{Store: localStore{}, at: Location{Name: from, local: true}}}}
	return nil
}

// errHiddenTrial leaves out a trial's backup whose manifest lacks the mark.
var errHiddenTrial = errors.New("it is from a trial restore")

// fetch brings a base to this machine and verifies it. It warns of a bad one, and returns false.
func (l *Log) fetch(ctx context.Context, b *logBase) (bool, error) {
	if b.whole || b.bad != nil {
		return b.whole, nil
	}
	if !b.at.at.local {
		l.options.Tell(fmt.Sprintf("fetching the backup %s from %s", backup.Name(b.Manifest.Time), b.at.at.Name))
	}
	var err error
	b.report, err = b.at.Fetch(ctx, b.Path, l.options.Directory, l.options.Expected)
	if err == nil && l.options.From == "" && l.options.Lineage.MayHideTrial(b.Manifest) {
		err = l.refuseTrial(b)
	}
	switch {
	case err == nil:
		b.Entry, b.whole = backup.Read(b.report.Path), true
	case ctx.Err() != nil || errors.As(err, new(*backup.LocalError)) || l.options.From != "":
		return false, err
	default:
		l.leaveOut(b, err)
	}
	return b.whole, nil
}

// refuseTrial looks into a verified snapshot. If it is a trial's, so are all backups of its history.
func (l *Log) refuseTrial(b *logBase) error {
	marks, err := backup.Records(filepath.Join(b.report.Path, backup.SnapshotFile), IsTrialKey)
	if err != nil || len(marks) == 0 {
		return err
	}
	for _, other := range l.bases {
		if other.Manifest.ClusterID == b.Manifest.ClusterID {
			other.Manifest.Snapshot.Trial = true
		}
	}
	return fmt.Errorf("%s: %w", b.report.Path, errHiddenTrial)
}

// basesOf returns the backups of a history that are not known to be bad, newest first.
func (l *Log) basesOf(h changelog.History) []*logBase {
	return slices.DeleteFunc(slices.Clone(l.bases), func(b *logBase) bool { return b.bad != nil || changelog.HistoryOf(b.Manifest) != h })
}

// newestSpan asks the judge what the locations promise together, without what has turned out to be bad. The base is nil
// if that is nothing. The newest backup counts, because a new install with the same CAs repeats the revisions. Only one
// from a member without quorum may hold less than an older one.
func (l *Log) newestSpan(h changelog.History) (restorable.Span, *logBase) {
	bases := l.basesOf(h)
	if len(bases) == 0 {
		return restorable.Span{}, nil
	}
	held := restorable.Holdings{Files: l.archive.Files()}
	for _, b := range bases {
		held.Backups = append(held.Backups, b.Entry)
	}
	spans := restorable.Judge(held)
	if len(spans) == 0 { // a named backup may be derived or incomplete
		return restorable.Span{Base: bases[0].Entry}, bases[0]
	}
	span := spans[0]
	if !span.Base.Manifest.Quorum {
		span, _ = spans.Newest()
	}
	return span, bases[slices.IndexFunc(bases, func(b *logBase) bool { return b.Manifest.Digest == span.Base.Manifest.Digest })]
}

// Offer is the newest state of one history that the locations promise.
type Offer struct {
	restorable.Span
	Location string // of the span's backup
}

// Offers returns one offer for each history that has a backup. It downloads nothing.
func (l *Log) Offers() (all []Offer) {
	for _, h := range l.histories() {
		if span, b := l.newestSpan(h.name); b != nil {
			all = append(all, Offer{span, b.at.at.Name})
		}
	}
	return all
}

// Passes reports whether any backup or file of a cluster ID has more than a revision, even beyond a gap.
func (l *Log) Passes(cluster quorum.MemberID, revision int64) bool {
	return slices.ContainsFunc(l.histories(), func(h logHistory) bool { return h.name.ClusterID() == cluster.String() && h.revision > revision })
}
