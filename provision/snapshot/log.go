package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/copies"
	"github.com/ha-install/ha-install/provision/internal/changelog"
	"github.com/ha-install/ha-install/provision/internal/parallel"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
)

// LogOptions say where a cluster's log of changes and its full backups are, beside the masters and the inventory's copies.
type LogOptions struct {
	Directory string                 // the local backups; a full backup is downloaded into it
	Also      []inventory.BackupCopy // further locations
	// From is the directory of the only full backup to start from. If it is empty, the best one is chosen.
	From     string
	Expected backup.Expected
	Tell     func(string) // gets warnings and progress
}

// Log is a cluster's log of changes, merged from all locations, with the full backups that it continues.
type Log struct {
	options LogOptions
	cluster string
	cache   string
	archive *changelog.Archive
	places  []*copies.Place
	bases   []*logBase          // newest first
	running []changelog.History // those that the masters have recorded
}

// logBase is a full backup, here or at a location.
type logBase struct {
	backup.Entry
	place *copies.Place // nil once it is on this machine
	whole bool
	bad   bool
}

// ErrNoLog means that no location has a log of changes.
var ErrNoLog = errors.New("no log of changes was found on the masters or at the destinations of the copies; spec.backup.log turns it on")

// OpenLog lists all locations, and warns of those that fail. The caller closes the log.
func OpenLog(ctx context.Context, s *session.Session, o LogOptions) (*Log, error) {
	var telling sync.Mutex
	l := &Log{options: o, cluster: s.Cluster.Metadata.Name}
	l.options.Expected.Cluster = l.cluster
	l.options.Tell = func(text string) {
		telling.Lock()
		defer telling.Unlock()
		o.Tell(text)
	}
	var err error
	if l.cache, err = os.MkdirTemp("", "ha-install-log-"); err != nil {
		return nil, err
	}
	l.archive = changelog.NewArchive(l.cluster, l.cache, o.Expected.Openers, l.options.Tell)
	if err = l.addLocal(ctx); err == nil {
		l.addLocations(ctx, s)
		err = l.keepOnly(o.From)
	}
	if err = errors.Join(err, ctx.Err()); err != nil {
		l.Close()
		return nil, err
	}
	slices.SortStableFunc(l.bases, func(a, b *logBase) int { return b.Manifest.Time.Compare(a.Manifest.Time) })
	return l, nil
}

// Close ends the connections, and removes the downloaded changes.
func (l *Log) Close() {
	for _, p := range l.places {
		p.Close()
	}
	if err := os.RemoveAll(l.cache); err != nil {
		l.options.Tell("warning: " + err.Error())
	}
}

func (l *Log) addLocal(ctx context.Context) error {
	here, err := backup.In(l.options.Directory, l.cluster).List()
	if err != nil {
		return err
	}
	l.addBases(here, nil)
	return l.archive.Add(ctx, changelog.Source{Name: l.options.Directory, Location: changelog.Directory(l.options.Directory)})
}

func (l *Log) addLocations(ctx context.Context, s *session.Session) {
	onMasters := inventory.BackupCopy{To: string(inventory.CopyMasters) + "://" + templates.BackupDir}
	masters := copyLocations(s, CopyOptions{To: []inventory.BackupCopy{onMasters}})
	all := slices.Concat(copyLocations(s, CopyOptions{To: slices.Concat(s.Cluster.Spec.Backup.Copies, l.options.Also)}), masters)
	type listing struct {
		place   *copies.Place
		backups []backup.Entry
	}
	found := parallel.Map(all, func(at CopyLocation) (k listing) {
		var err error
		if k.place, err = at.Open(ctx); err == nil {
			k.backups, err = k.place.Backups(ctx, l.cluster)
		}
		if err == nil {
			err = l.archive.Add(ctx, changelog.Source{Name: at.Name, Location: k.place})
		}
		if err != nil {
			l.options.Tell(fmt.Sprintf("warning: %s was not read, and may have newer changes: %v", at.Name, err))
		}
		return k
	})
	for _, k := range found {
		if k.place != nil {
			l.places = append(l.places, k.place)
			l.addBases(k.backups, k.place)
		}
	}
	for _, at := range masters {
		l.running = append(l.running, l.archive.Histories(at.Name)...)
	}
}

func (l *Log) addBases(backups []backup.Entry, at *copies.Place) {
	for _, e := range backups {
		if e.Err == nil && e.Manifest.Derived == nil && e.Manifest.IsOf(l.options.Expected) {
			l.bases = append(l.bases, &logBase{Entry: e, place: at})
		}
	}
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
	l.bases = []*logBase{{Entry: e}}
	return nil
}

// fetch brings a base to this machine and verifies it. It warns of a bad one, and returns false.
func (l *Log) fetch(ctx context.Context, b *logBase) (bool, error) {
	if b.whole || b.bad {
		return b.whole, nil
	}
	var r backup.Report
	var err error
	if b.place != nil {
		l.options.Tell(fmt.Sprintf("fetching the backup %s from %s", backup.Name(b.Manifest.Time), b.place))
		r, err = b.place.Fetch(ctx, b.Path, l.options.Directory, l.options.Expected)
	} else if r, err = backup.Verify(ctx, b.Path, l.options.Expected); err == nil {
		err = r.Err()
	}
	switch {
	case err == nil:
		b.Entry, b.place, b.whole = backup.Read(r.Path), nil, true
	case ctx.Err() != nil || errors.As(err, new(*backup.LocalError)) || l.options.From != "":
		return false, err
	default:
		b.bad = true
		l.options.Tell("warning: left out a backup: " + err.Error())
	}
	return b.whole, nil
}

// basesOf returns the backups of a history that are not known to be bad, newest first.
func (l *Log) basesOf(h changelog.History) []*logBase {
	return slices.DeleteFunc(slices.Clone(l.bases), func(b *logBase) bool { return b.bad || changelog.HistoryOf(b.Manifest) != h })
}
